// What users see to themselves: their password, and what proves them besides it.

import { useState } from "preact/hooks";
import { ask, fill, type Values } from "../api";
import { moment } from "../numbers";
import { actionColumn, Buttons } from "../parts/actions";
import { Dialog, DialogForm, show, useAttempt } from "../parts/dialog";
import { useLoad } from "../parts/load";
import { showText } from "../parts/log";
import { QR } from "../parts/qr";
import { Section } from "../parts/register";
import { type Column, Table } from "../parts/table";
import { isRoot } from "../rights";
import { useStore } from "../store";
import { type Text, t, word } from "../texts";
import { introduce } from "../webauthn";
import { changePassword, Tokens } from "./permissions";

type Factor = { id: string; type: string; description: string; created: number; remaining?: number };
type Added = { id?: string; challenge?: string; recovery?: string[] };

export function Account() {
	const me = useStore((s) => s.session?.username) ?? "";
	const path = fill("/access/tfa/{userid}", { userid: me });
	const { data, again } = useLoad<Factor[]>(path);
	const open = (title: string, fields: Field[], send: (typed: Values) => Promise<unknown>, more: Pick<Props, "code" | "text" | "bad"> = {}) =>
		show((close) => (
			<Own title={title} fields={isRoot() ? fields.filter((f) => f.name !== confirmation.name) : fields} send={send} {...more} then={again} close={close} />
		));
	const columns: Column<Factor>[] = [
		{ head: t("kind"), cell: (f) => <b>{word(f.type)}</b>, sort: (f) => f.type },
		{ head: t("description"), cell: (f) => (f.remaining === undefined ? f.description : t("keysLeft", f.remaining)) },
		{ head: t("created"), cell: (f) => moment(f.created), sort: (f) => f.created, room: 1 },
		actionColumn(
			(f) => f.description || word(f.type),
			(f) => [
				{
					name: t("remove"),
					act: () =>
						open(`${t("remove")}: ${f.description || word(f.type)}`, [confirmation], (typed) => ask("DELETE", `${path}/${fill("{id}", f)}`, typed), {
							text: t("sureRemoveOwnFactor"),
							bad: true,
						}),
				},
			],
		),
	];
	const codes = () => {
		const totp = newKey(me);
		// Apps show a code in groups, as in "605 558".
		const enroll = (typed: Values) => ask("POST", path, { ...typed, value: String(typed.value).replace(/\s/g, ""), type: "totp", totp });
		open(t("totp"), [description, { name: "value", label: "code" }, confirmation], enroll, {
			code: totp,
		});
	};
	const key = () =>
		open(t("webauthn"), [description, confirmation], async (typed) => {
			const wish = { ...typed, type: "webauthn" };
			const { challenge = "" } = await ask<Added>("POST", path, wish);
			return ask("POST", path, { ...wish, ...(await introduce(challenge)) });
		});
	const recovery = () =>
		open(
			t("recovery"),
			[confirmation],
			async (typed) => {
				const { recovery = [] } = await ask<Added>("POST", path, { ...typed, type: "recovery" });
				showText(t("recovery"), recovery.join("\n"), t("keepKeys"));
			},
			{ text: t("recoveryHelp") },
		);
	return (
		<>
			<header class="bar">
				<h2>{me}</h2>
				<span class="buttons">
					<Buttons of={[{ name: t("changePassword"), act: () => changePassword(me) }]} />
				</span>
			</header>
			<Section
				name="secondFactor"
				offers={[
					{ name: `+ ${t("webauthn")}`, act: key },
					{ name: `+ ${t("totp")}`, act: codes },
					!data?.some((f) => f.type === "recovery") && { name: `+ ${t("recovery")}`, act: recovery },
				]}
			>
				<Table label={t("secondFactor")} rows={data} columns={columns} id={(f) => f.id} />
			</Section>
			<Tokens userid={me} />
		</>
	);
}

type Field = { name: string; label: Text; secret?: boolean };

const description: Field = { name: "description", label: "description" };
/** Whoever sits down at an open page is not the user yet. */
const confirmation: Field = { name: "password", label: "oldPassword", secret: true };

type Props = {
	title: string;
	fields: Field[];
	send: (typed: Values) => Promise<unknown>;
	/** A key for codes that is to be brought to a phone. */
	code?: string;
	text?: string;
	/** Something is removed. */
	bad?: boolean;
	then: () => void;
	close: () => void;
};

function Own({ title, fields, send, code, text, bad, then, close }: Props) {
	const [typed, setTyped] = useState<Record<string, string>>({});
	const { busy, failure, attempt } = useAttempt(close);
	return (
		<Dialog title={title} close={close}>
			<DialogForm
				verb={t(bad ? "remove" : "save")}
				bad={bad}
				busy={busy}
				failure={failure}
				fields={fields.map((f) => f.name)}
				send={() => attempt(() => send(typed).then(then))}
				close={close}
			>
				{text && <p>{text}</p>}
				{code && (
					<>
						<p>{t("scan")}</p>
						<QR of={code} label={t("totp")} />
						<code class="text">{new URL(code).searchParams.get("secret")}</code>
					</>
				)}
				{fields.map((f) => (
					<label class={failure?.errors[f.name] ? "field wrong" : "field"} key={f.name}>
						{t(f.label)}
						<input
							name={f.name}
							type={(f.secret ? "password" : "text") as "text"}
							autocomplete={f.secret ? "current-password" : "off"}
							required
							value={typed[f.name] ?? ""}
							onInput={(e) => setTyped({ ...typed, [f.name]: e.currentTarget.value })}
						/>
						{failure?.errors[f.name] && <small role="alert">{failure.errors[f.name]}</small>}
					</label>
				))}
			</DialogForm>
		</Dialog>
	);
}

/** A secret of 160 bits, in the letters that apps take. */
function newKey(user: string): string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
	const secret = [...crypto.getRandomValues(new Uint8Array(32))].map((n) => letters[n % 32]).join("");
	return `otpauth://totp/${encodeURIComponent(user)}?secret=${secret}&issuer=${encodeURIComponent(location.hostname)}&algorithm=SHA1&digits=6&period=30`;
}

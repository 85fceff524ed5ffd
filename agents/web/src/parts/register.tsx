// Registers: things of one kind which the API lists, adds, changes and removes. All forms come from its methods.

import type { ComponentChildren } from "preact";
import { ask, fill, type Names, Refusal, type Values } from "../api";
import { bytes, moment } from "../numbers";
import { findMoved } from "../positions";
import { may } from "../rights";
import { link } from "../router";
import { defaultOf, type Properties, type Property } from "../schema";
import type { Resource } from "../store";
import { inSentence, labelOf, type Text, t, valueName } from "../texts";
import { actionColumn, Buttons, type Offer, type Offers, perform } from "./actions";
import { codecOf, textOf } from "./codec";
import { collect } from "./collect";
import { consequencesOf, type Removed } from "./dependants";
import { Failure } from "./dialog";
import { Facts } from "./facts";
import { isOn, threeWay } from "./field";
import { type Form, openForm, scopeOf, type Typed, useRules } from "./form";
import { useLoad } from "./load";
import { split } from "./propertystring";
import { type Column, Table } from "./table";
import { sure } from "./task";

export type Row = Record<string, unknown>;

export type RegisterProps = {
	name: Text;
	/** What one of them is called, and what its removal does; {0} in that text is its name. */
	noun?: Text;
	removal?: Text | ((row: Row) => Text);
	/** The name of one, if that is not its ID. */
	describe?: (row: Row) => string;
	/** The path of the list as the table of methods has it, the names in it, and the query. */
	at: string;
	of?: Names;
	query?: Values;
	seconds?: number;
	/** Makes rows of an answer that is no plain list. */
	rows?: (answer: never) => Row[];
	/** The file that they are kept in, which knows who has changed them. */
	file?: string;
	/** The parameter that tells one from the others. */
	id: string;
	/** The keys that are shown, and how those are shown that are no plain text. */
	columns: string[];
	cells?: Record<string, (row: Row) => ComponentChildren>;
	/** The columns that show their default where nothing is set. */
	presets?: string[];
	/** The fields that most people fill in. Without them or a form's body nothing is added, edited or removed. */
	fields?: string[];
	/** What is special about both forms, about adding, and about editing; false if there is no such thing. */
	form?: Partial<Form>;
	add?: Partial<Form>;
	edit?: Partial<Form> | false;
	/** The list has only some settings, so the thing itself is read before it is edited. */
	detail?: boolean;
	/** The privilege that changes take. */
	needs?: string;
	/** Those that come with the product cannot be removed. */
	builtIn?: (row: Row) => boolean;
	/** Those that cannot be edited either. */
	readOnly?: (row: Row) => boolean;
	remove?: (row: Row) => unknown;
	/** The object whose dependants the removal names. */
	removed?: (row: Row) => Removed;
	actions?: (row: Row) => Offers;
	buttons?: Offers;
	/** Moves a row that was dragged onto another. */
	move?: (row: Row, onto: Row) => void;
	/** What is said while there is none. */
	none?: Text;
};

/** A value as its key suggests: a switch, a size, a moment or a text. */
export function display(key: string, value: unknown): string {
	if (value === undefined) return "";
	if (/^(enabled?|disable|default|active|autostart|privsep|root|propagate|nomatch|gpt|shared)$/.test(key)) return t(isOn(value) ? "yes" : "no");
	if (/^(size|free|alloc|lv_size)$/.test(key)) return bytes(Number(value));
	if (/^(time|start-time|created|expire|notafter|notbefore|last-used|(next|last)[-_](run|sync))$/.test(key)) return moment(Number(value));
	return textOf(value, ", ");
}

export const RowFacts = ({ of }: { of: Row }) => (
	<Facts of={Object.fromEntries(Object.entries(of).map(([key, value]) => [labelOf(key), display(key, value)]))} />
);

/** A titled part of a view, with its actions and a link to its file. */
export function Section({ name, file, offers = [], children }: { name: Text; file?: string; offers?: Offers; children: ComponentChildren }) {
	return (
		<section class="register">
			<header class="bar">
				<h2>{t(name)}</h2>
				<span class="buttons">
					{file && (
						<a href={link("file", ...file.split("/"))} aria-label={`${t(name)}: ${t("history")}`}>
							{t("history")}
						</a>
					)}
					<Buttons of={offers} about={t(name)} />
				</span>
			</header>
			{children}
		</section>
	);
}

/** Whether a file has a section for each row, with the keys that the API takes. */
const hasSections = (file = "") => file.endsWith(".cfg") && !/^(user|notifications)\.cfg$/.test(file);

export function Register(props: RegisterProps) {
	const { name, at: list, of, id, fields = [] } = props;
	const { data, failure } = useLoad<never>(fill(list, of), props.query, props.seconds);
	const rows: Row[] | undefined = data && props.rows ? props.rows(data) : data;
	const changes = (fields.length > 0 || !!props.form?.body) && may(props.needs, of as Resource);
	const item = `${list}/{${id}}`;
	const scope = scopeOf(list);
	const key = (row: Row) => textOf(row[id]);
	const names = (row: Row) => ({ ...of, [id]: key(row) });
	const describe = props.describe ?? key;
	const title = (row: Row) => `${t(props.noun ?? name)} ${describe(row)}`;
	const add = () =>
		openForm({ title: t("addOne", inSentence(t(props.noun ?? name))), method: `POST ${list}`, of, fields, verb: t("add"), ...props.form, ...props.add });
	const withDetail = async (row: Row) => ({ ...row, ...(props.detail && (await ask<Row>("GET", fill(item, names(row))))) });
	/** Reads a row again, and has the names of its form follow it to its present position. */
	const reread = async (old: Row, target: Names) => {
		const answer = await ask<never>("GET", fill(list, of), props.query);
		const all = props.rows?.(answer) ?? (answer as Row[]);
		const now = id === "pos" ? findMoved(all, old) : all.find((row) => key(row) === key(old));
		if (!now && id === "pos") throw new Refusal(409, t("rowChanged"));
		if (now) target[id] = key(now);
		return now && withDetail({ ...now, [id]: old[id] });
	};
	const edit = (row: Row): Offer => ({
		name: t("edit"),
		act: async () => {
			const target = names(row);
			const form = { values: await withDetail(row), reread: () => reread(row, target), ...props.form, ...props.edit };
			const draft = (changes: Typed) => collect(props.file ?? "", changes, key(row));
			await openForm({ title: title(row), method: `PUT ${item}`, of: target, fields, collect: hasSections(props.file) ? draft : undefined, ...form });
		},
	});
	const remove = async (row: Row) =>
		sure({
			to: title(row),
			name: t("remove"),
			text: t(typeof props.removal === "function" ? props.removal(row) : (props.removal ?? "sureRemoveEntry"), describe(row)),
			consequences: props.removed && (await consequencesOf(props.removed(row))),
			call: ["DELETE", fill(item, names(row)), id === "pos" ? { digest: textOf(row.digest) || undefined } : {}],
		});
	const rules = useRules(props.presets ? `POST ${list}` : "");
	const value = (column: string, row: Row) =>
		props.presets?.includes(column) ? <SettingValue name={column} rule={rules?.[column]} value={row[column]} /> : display(column, row[column]);
	const editable = changes && props.edit !== false;
	const isReadOnly = (row: Row) => !!props.readOnly?.(row);
	const offers = (row: Row) => [
		editable && !!props.move && edit(row),
		...(props.actions?.(row) ?? []),
		editable && !props.move && !isReadOnly(row) && edit(row),
		changes && !isReadOnly(row) && { name: t("remove"), off: props.builtIn?.(row), act: () => (props.remove ?? remove)(row) },
	];
	const open = (row: Row) => {
		const offer = isReadOnly(row) ? offers(row).find(Boolean) : edit(row);
		if (offer) void perform(offer);
	};
	const columns = props.columns.map(
		(column, i): Column<Row> => ({
			head: props.form?.labels?.[column] ?? labelOf(column, scope),
			cell: props.cells?.[column] ?? ((row) => (i === 0 ? <b>{display(column, row[column])}</b> : value(column, row))),
			sort: (row) => (typeof row[column] === "number" ? row[column] : textOf(row[column])),
			room: i < 2 ? undefined : i < 4 ? 1 : 2,
		}),
	);
	if (changes || props.actions) columns.push(actionColumn(key, offers));
	return (
		<Section name={name} file={props.file} offers={[...(props.buttons ?? []), changes && { name: t("add"), act: add }]}>
			<Table
				label={t(name)}
				rows={rows}
				failure={failure}
				columns={columns}
				id={key}
				ordered={!changes}
				move={changes ? props.move : undefined}
				none={props.none && t(props.none)}
				open={editable ? open : undefined}
			/>
		</Section>
	);
}

type SheetProps = Pick<RegisterProps, "name" | "at" | "of" | "file" | "form" | "needs" | "buttons"> & { fields: string[] };

/** Settings that are read and saved at one path. Fields always show, and others once they are set, unless the form is brief. */
export function Sheet({ name, at: path, of, file, fields, form, needs, buttons = [] }: SheetProps) {
	const { data, failure } = useLoad<Row>(fill(path, of));
	const method = form?.method ?? `PUT ${path}`;
	const rules = useRules(method);
	const others = form?.brief ? [] : Object.keys(data ?? {}).filter((key) => key !== "digest" && key !== "description" && textOf(data?.[key]));
	const keys = [...new Set([...fields, ...others])].filter((key) => rules?.[key]);
	const draft = file ? (changes: Typed) => collect(file, changes) : undefined;
	const edit = () => openForm({ title: t(name), method, of, fields: keys, values: data, reread: () => ask("GET", fill(path, of)), collect: draft, ...form });
	return (
		<Section name={name} file={file} offers={[...buttons, may(needs, of as Resource) && { name: t("edit"), off: !data || !rules, act: edit }]}>
			<Failure of={failure} />
			{data && (
				<Facts
					of={Object.fromEntries(
						keys.map((key) => [
							form?.labels?.[key] ?? labelOf(key, scopeOf(path)),
							<SettingValue key={key} name={key} rule={rules?.[key]} value={data[key]} />,
						]),
					)}
				/>
			)}
		</Section>
	);
}

/** The options of a property string: a switch that is on by its label, one that is off with "no". */
export const optionsOf = (name: string, keys: Properties, options: Typed) =>
	Object.entries(options).map(([key, value]) => {
		const label = labelOf(`${name}.${key}`);
		if (keys[key]?.type === "boolean" || key === "discard") return isOn(value) ? label : `${label}: ${t("no")}`;
		return keys[key]?.default_key && !keys[key].named ? valueName(`${name}.${key}`, value) : `${label}: ${valueName(`${name}.${key}`, value)}`;
	});

/** The value of a setting, or else its default. */
export function SettingValue({ name, rule = {}, value }: { name: string; rule?: Property; value: unknown }) {
	const shown = (one: unknown) => (rule.type === "boolean" ? t(isOn(one) ? "yes" : "no") : valueName(name, codecOf(name, rule).read(display(name, one))));
	if (textOf(value) !== "" && typeof rule.format === "object") return <>{optionsOf(name, rule.format, split(rule.format, textOf(value))).join(", ")}</>;
	if (textOf(value) !== "") return <>{shown(value)}</>;
	const usual = defaultOf(rule) || (rule.type === "boolean" && !threeWay.test(name) ? "0" : "");
	return <span class="quiet">{usual === "" ? t("notSet") : `${t("preset")} (${shown(usual)})`}</span>;
}

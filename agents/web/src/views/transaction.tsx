// The edits that were collected in forms and files, saved together as one transaction.

import { useState } from "preact/hooks";
import { ask, Refusal, refusal } from "../api";
import { Buttons } from "../parts/actions";
import { review } from "../parts/changes";
import { Failure, useAttempt } from "../parts/dialog";
import { Diff, difference } from "../parts/diff";
import { Field } from "../parts/field";
import { Section } from "../parts/register";
import { subjectOf } from "../parts/status";
import { go } from "../router";
import { type Draft, keepDraft, put, snapshot, useStore } from "../store";
import { t } from "../texts";

/** Refuses a draft whose file somebody has saved since it was begun. */
async function checkBase(path: string, { base }: Draft) {
	const now = await ask<{ digest: string }>("GET", "/etcpve/file", { path }).catch((e) => (refusal(e).status === 404 ? undefined : Promise.reject(e)));
	if (now?.digest !== base?.digest) throw new Refusal(409, `${path}: ${t("overtaken")}`);
}

export function Transaction() {
	const drafts = Object.entries(useStore((s) => s.drafts));
	const [message, setMessage] = useState("");
	const [seconds, setSeconds] = useState("");
	const { busy, failure, attempt } = useAttempt();
	const commit = async () => {
		await Promise.all(drafts.map(([path, draft]) => checkBase(path, draft)));
		const files = JSON.stringify(Object.fromEntries(drafts.map(([path, draft]) => [path, draft.text])));
		const done = () => {
			put({ drafts: {} });
			go("past");
		};
		review({
			title: t("transaction"),
			verb: t("saveAll"),
			path: "/etcpve/apply",
			values: { files, message: message || undefined, confirm: seconds || undefined },
			done,
		});
	};
	const entry = ([path, draft]: [string, Draft]) => (
		<section class="card" key={path}>
			<header class="bar">
				<b>{subjectOf(path, snapshot().resources).name}</b>
				<span class="buttons">
					<Buttons
						about={path}
						of={[
							{ name: t("edit"), act: () => go("file", ...path.split("/")) },
							{ name: t("discard"), act: () => keepDraft(path) },
						]}
					/>
				</span>
			</header>
			<Diff lines={difference(draft.base?.text ?? "", draft.text).map((line) => line.sign + line.text)} />
		</section>
	);
	return (
		<Section name="transaction">
			<p class={drafts.length > 0 ? "quiet" : "nothing"}>{t("transactionHelp")}</p>
			{drafts.map(entry)}
			{drafts.length > 0 && (
				<section class="card">
					<div class="fields">
						<Field name="message" help={t("messageHelp")} rule={{ optional: 1, maxLength: 1024 }} value={message} set={setMessage} />
						<Field
							name="confirm"
							label={t("confirmWithin")}
							help={t("confirmWithinHelp")}
							rule={{ optional: 1, type: "integer", minimum: 1 }}
							value={seconds}
							set={setSeconds}
						/>
					</div>
					<Failure of={failure} />
					<Buttons of={[{ name: t("reviewAndSave"), main: true, off: busy, act: () => attempt(commit) }]} />
				</section>
			)}
		</Section>
	);
}

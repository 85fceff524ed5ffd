// The dialogs that remove guests, and what they say is lost.

import { useState } from "preact/hooks";
import { ask } from "./api";
import { guestForm } from "./guest-form";
import { ago, bytes, sizeOf } from "./numbers";
import { many } from "./parts/bulk";
import { Dialog, DialogForm, Proof, show } from "./parts/dialog";
import { Field, isOn } from "./parts/field";
import { type Editor, Setting, Settings, type Typed } from "./parts/form";
import { useLoad, useResult } from "./parts/load";
import { obstacleIn, type Preview, PreviewObstacle, preview } from "./parts/preview";
import { sameGuests } from "./parts/same-guest";
import { sure } from "./parts/task";
import { allBackups, lastBackups } from "./parts/volumes";
import { go } from "./router";
import { guestPath, nameOf, namesOf, type Resource, snapshot } from "./store";
import { t } from "./texts";

const previewRemoval = (g: Resource, purge = true) => preview(g, "destroy", { purge, trash: 1 });

const removalText = (name: string, p: Preview, erases: boolean) =>
	p["trash-days"] && !erases ? t("sureRemoveToTrash", name, p["trash-days"]) : t("sureRemove", name);

/** The parameter that asks for the trash, where the datacenter's options leave that to the request. */
const trashRequest = (p: Preview, erases: boolean) => (p["trash-optional"] && !erases ? 1 : undefined);

type Removal = { guest: Resource; preview: Preview };

/** Removes the stopped ones of some guests. The dialog lists every one, and those that stay. */
export async function destroyAll(chosen: Resource[]) {
	const stopped = chosen.filter((g) => g.status === "stopped");
	const check = sameGuests(...stopped.map((g) => g.vmid));
	const all = await Promise.all(stopped.map(async (guest) => ({ guest, preview: await previewRemoval(guest) })));
	show((close) => <BulkRemoval all={all} running={chosen.filter((g) => g.status !== "stopped")} check={check} close={close} />);
}

type BulkProps = { all: Removal[]; running: Resource[]; check: ReturnType<typeof sameGuests>; close: () => void };

function BulkRemoval({ all, running, check, close }: BulkProps) {
	const [erase, setErase] = useState("");
	const erases = isOn(erase);
	// Clones that are erased no longer hold their template. Those in the trash still do.
	const isErased = (vmid?: number) => all.some((r) => r.guest.vmid === vmid && !r.preview.obstacle && (erases || !r.preview["trash-days"]));
	const isPossible = ({ preview: p }: Removal) => !p.obstacle || (!!p.clones?.length && p.clones.every((clone) => isErased(clone.vmid)));
	const going = all.filter(isPossible);
	const worst = going.find((r) => !r.preview["trash-days"]) ?? going[0];
	const send = () => {
		const remove = ({ guest, preview }: Removal) => ask("DELETE", guestPath(guest), { purge: 1, trash: trashRequest(preview, erases) });
		close();
		many(
			t("remove"),
			going.map((r) => ({ name: nameOf(r.guest), isLast: !!r.guest.template, act: () => check(r.guest.vmid).then(() => remove(r)) })),
		);
	};
	const stays = (r: Removal) => (
		<p class="alert warn" key={r.guest.id}>
			{t("guestStays", nameOf(r.guest))} {obstacleIn(r.guest, r.preview)}
		</p>
	);
	return (
		<Dialog title={t("removeGuests", going.length)} close={close}>
			<DialogForm verb={t("remove")} bad off={!worst} busy={false} send={send} close={close}>
				{worst && <p>{`${removalText(t("eachOfTheseGuests"), worst.preview, erases)} ${t("removalPurges")}`}</p>}
				<WithBackups guests={going.map((r) => r.guest)} />
				{all.filter((r) => !isPossible(r)).map(stays)}
				{running.length > 0 && <p class="alert warn">{t("notStoppedStay", namesOf(running))}</p>}
				<Proof of={String(going.length)} />
				{all.some((r) => r.preview["trash-optional"]) && <Field {...eraseField} value={erase} set={setErase} />}
			</DialogForm>
		</Dialog>
	);
}

const eraseField = { name: "erase", label: t("eraseAtOnce"), help: t("eraseAtOnceHelp"), rule: { type: "boolean" } };

const backupText = (time: number | undefined, isKnown: boolean) => (time ? `${t("lastBackup")}: ${ago(time)}` : t(isKnown ? "noBackupFound" : "loading"));

function WithBackups({ guests }: { guests: Resource[] }) {
	const { data, failure } = useResult(() => lastBackups(snapshot().resources ?? []));
	return (
		<ul class="losses">
			{guests.map((g) => (
				<li key={g.id}>
					{nameOf(g)} <small>{backupText(data?.get(g.vmid ?? 0), !!(data || failure))}</small>
				</li>
			))}
		</ul>
	);
}

export async function destroy(g: Resource) {
	const first = await previewRemoval(g);
	await guestForm(g, "remove", "DELETE ", {
		body: (editor) => <RemovalFields of={g} first={first} {...editor} />,
		begin: { purge: "1" },
		prepare: (values, { erase }) => ({ ...values, trash: trashRequest(first, isOn(erase)) }),
		brief: true,
		bad: true,
		done: () => go("guests"),
	});
}

function RemovalFields({ of: g, first, values }: Editor & { of: Resource; first: Preview }) {
	const purges = isOn(values.purge);
	const withoutPurge = useResult(!purges && (() => previewRemoval(g, false))).data;
	const now = (!purges && withoutPurge) || first;
	return (
		<>
			<p>{removalText(nameOf(g), first, isOn(values.erase))}</p>
			<Losses of={g} preview={now} />
			<PreviewObstacle of={g} preview={now} />
			<Proof of={String(g.vmid)} />
			{!!first["trash-optional"] && <Setting {...eraseField} />}
			<Settings names="purge destroy-unreferenced-disks" />
		</>
	);
}

/** Frees the VMID of a guest whose node has been removed from the cluster. */
export const discard = (g: Resource) =>
	sure({
		to: nameOf(g),
		name: t("remove"),
		text: t("sureDiscardGuest", nameOf(g), g.node),
		proof: String(g.vmid),
		call: ["DELETE", `/etcpve${guestPath(g)}`],
		done: () => go("guests"),
	});

/** What goes with a guest, and the backup that it could come back from. */
function Losses({ of: g, preview: { removed = [], spared = [], memberships = [] } }: { of: Resource; preview: Preview }) {
	const settings = Object.values(useLoad<Typed>(`${guestPath(g)}/config`).data ?? {}).map(String);
	const { data, failure } = useResult(() => allBackups(snapshot().resources ?? [], g));
	const last = Math.max(0, ...(data?.backups ?? []).filter((b) => !b.former).map((b) => b.ctime ?? 0));
	const isKnown = !!(data || failure);
	const withSize = (volume: string) => {
		const size = sizeOf(/size=([^,]+)/.exec(settings.find((value) => value.startsWith(`${volume},`)) ?? "")?.[1]);
		return size === undefined ? volume : `${volume} (${bytes(size)})`;
	};
	return (
		<>
			<ul class="losses">
				{[...removed.map(withSize), ...memberships].map((text) => (
					<li key={text}>{text}</li>
				))}
			</ul>
			{spared.length > 0 && <p>{t("disksAreSpared", spared.join(", "))}</p>}
			<p class={last || !isKnown ? "" : "alert warn"}>{backupText(last, isKnown)}</p>
		</>
	);
}

// The dialog that gives a user or a group all that it takes to run guests in a pool: the pool, templates, storages, a network and a quota.

import { useLayoutEffect, useState } from "preact/hooks";
import { ask } from "../api";
import { choice, listOf, storagesFor } from "../parts/choices";
import { Ticks } from "../parts/controls";
import { Dialog, DialogForm, show, useAttempt } from "../parts/dialog";
import { Field, type FieldProps } from "../parts/field";
import type { Typed } from "../parts/form";
import { once, useLoad } from "../parts/load";
import { begun } from "../parts/task";
import { guestOf, onlineNodes, snapshot } from "../store";
import { t } from "../texts";

/** The bridges and VNets of all nodes. */
async function networks() {
	const lists = await Promise.all(onlineNodes().map((node) => ask<Typed[]>("GET", `/nodes/${node}/network`, { type: "any_bridge" })));
	return [...new Set(lists.flat().map((bridge) => bridge.iface ?? ""))].map((name) => choice(name));
}

async function grant({ who = "", storages, disk, ...others }: Typed) {
	const to = who.startsWith("@") ? { groups: who.slice(1) } : { users: who };
	const given = Object.entries({ ...others, ...to, storage: listOf(storages).join(","), disk: disk && `${disk}G` }).filter(([, value]) => value);
	await ask("PUT", "/etcpve/self-service", Object.fromEntries(given));
	begun(t("givePool"), undefined);
}

const limit = { type: "integer", minimum: 0, optional: 1 };

type Choices = NonNullable<FieldProps["choices"]>;

type Guest = { vmid: number; storages?: string[] };

/** The storages that the templates of a pool have volumes on. */
function storagesOfTemplates(pool: string | undefined, guests: Guest[]): string[] {
	const isTemplate = ({ vmid }: Guest) => !!guestOf(vmid)?.template && guestOf(vmid)?.pool === pool;
	return pool ? [...new Set(guests.filter(isTemplate).flatMap((g) => g.storages ?? []))] : [];
}

function PoolGrant({ choices, pools, close }: { choices: Choices; pools: Typed[]; close: () => void }) {
	const [values, setValues] = useState<Typed>({ storages: choices.storages?.[0]?.value ?? "", network: choices.network?.[0]?.value ?? "" });
	const { busy, failure, attempt } = useAttempt(close);
	const field = (name: string) => ({
		name,
		choices,
		rule: {},
		value: values[name] ?? "",
		set: (value: string) => setValues((old) => ({ ...old, [name]: value })),
	});
	const needed = storagesOfTemplates(values.templates, useLoad<Guest[]>("/etcpve/addresses", {}, once).data ?? []);
	const lacking = needed.filter((id) => !listOf(values.storages).includes(id));
	// A linked clone is made on the storage of its template.
	useLayoutEffect(() => field("storages").set([...listOf(values.storages), ...lacking].join(",")), [needed.join()]);
	const existing = pools.map((pool) => choice(pool.poolid ?? ""));
	return (
		<Dialog title={t("givePool")} close={close} manual="etcpve-self-service.7">
			<DialogForm verb={t("give")} busy={busy} failure={failure} send={() => attempt(() => grant(values))} close={close}>
				<p>{t("givePoolHelp")}</p>
				<Field {...field("who")} label={t("user")} />
				<Field {...field("poolid")} label={t("pool")} help={t("givePoolName")} suggestions={existing} />
				<Field {...field("templates")} rule={{ optional: 1 }} label={t("templatePool")} help={t("givePoolTemplates")} suggestions={existing} />
				<Field {...field("storages")} rule={{ optional: 1 }} label={t("storages")} help={t("givePoolStorages")} control={Ticks} />
				{lacking.length > 0 && <p class="alert warn">{t("templatesNeedStorages", lacking.join(", "))}</p>}
				<Field {...field("network")} rule={{ optional: 1 }} label={t("network")} />
				<p>{t("givePoolQuota")}</p>
				<Field {...field("guests")} rule={limit} label={t("guests")} />
				<Field {...field("cores")} rule={limit} label={t("cores")} />
				<Field {...field("memory")} rule={limit} label={t("memory")} />
				<Field {...field("disk")} rule={limit} label={`${t("diskSpace")} (GiB)`} />
			</DialogForm>
		</Dialog>
	);
}

export async function givePool() {
	const list = (path: string) => ask<Typed[]>("GET", path);
	const [users, groups, pools, network] = await Promise.all([list("/access/users"), list("/access/groups"), list("/pools"), networks()]);
	const who = [...users.filter((u) => u.userid !== "root@pam").map((u) => choice(u.userid ?? "")), ...groups.map((g) => choice(`@${g.groupid}`, t("group")))];
	const storages = storagesFor(snapshot().resources?.filter((s) => /images|rootdir|vm-|ct-vol|iso|vztmpl|import/.test(s.content ?? "")) ?? [], {});
	show((close) => <PoolGrant choices={{ who, storages, network }} pools={pools} close={close} />);
}

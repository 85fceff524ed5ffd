// The dialog that gives a user or a group all that it takes to run guests in a pool: the pool, storages and a network.

import { useState } from "preact/hooks";
import { ask } from "../api";
import { choice, listOf, storagesFor } from "../parts/choices";
import { Ticks } from "../parts/controls";
import { Dialog, DialogForm, show, useAttempt } from "../parts/dialog";
import { Field, type FieldProps } from "../parts/field";
import type { Typed } from "../parts/form";
import { begun } from "../parts/task";
import { onlineNodes, snapshot } from "../store";
import { t } from "../texts";

/** The bridges and VNets of all nodes, each under the path of its permissions. */
async function networks() {
	const lists = await Promise.all(onlineNodes().map((node) => ask<Typed[]>("GET", `/nodes/${node}/network`, { type: "any_bridge" })));
	const vnets = await ask<Typed[]>("GET", "/cluster/sdn/vnets");
	const pathOf = (name: string) => `/sdn/zones/${vnets.find((v) => v.vnet === name)?.zone ?? "localnetwork"}/${name}`;
	return [...new Set(lists.flat().map((bridge) => bridge.iface ?? ""))].map((name) => ({ value: pathOf(name), text: name }));
}

/** Each step can be repeated, so the dialog can be sent again after a failure. */
async function grant({ who = "", poolid = "", storages, network }: Typed) {
	const pools = await ask<Typed[]>("GET", "/pools");
	const withParents = poolid.split("/").map((_, i, parts) => parts.slice(0, i + 1).join("/"));
	for (const id of withParents) if (!pools.some((pool) => pool.poolid === id)) await ask("POST", "/pools", { poolid: id });
	const to = who.startsWith("@") ? { groups: who.slice(1) } : { users: who };
	const give = (path: string, roles: string) => ask("PUT", "/access/acl", { path, roles, ...to });
	await give(`/pool/${poolid}`, "PVEVMAdmin,PVEPoolUser");
	for (const storage of listOf(storages)) await give(`/storage/${storage}`, "PVEDatastoreUser");
	if (network) await give(network, "PVESDNUser");
	begun(t("givePool"), undefined);
}

type Choices = NonNullable<FieldProps["choices"]>;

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
	return (
		<Dialog title={t("givePool")} close={close} manual="pveum.1">
			<DialogForm verb={t("give")} busy={busy} failure={failure} send={() => attempt(() => grant(values))} close={close}>
				<p>{t("givePoolHelp")}</p>
				<Field {...field("who")} label={t("user")} />
				<Field {...field("poolid")} label={t("pool")} help={t("givePoolName")} suggestions={pools.map((pool) => choice(pool.poolid ?? ""))} />
				<Field {...field("storages")} rule={{ optional: 1 }} label={t("storages")} help={t("givePoolStorages")} control={Ticks} />
				<Field {...field("network")} rule={{ optional: 1 }} label={t("network")} />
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

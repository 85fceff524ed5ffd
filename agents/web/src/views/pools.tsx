// Pools and their members. A pool is named by a parameter, as the name of a nested one has slashes.

import { textOf } from "../parts/codec";
import { consequencesOf } from "../parts/dependants";
import { Register, type Row } from "../parts/register";
import { sure } from "../parts/task";
import { may } from "../rights";
import { go } from "../router";
import { guestName, type Resource } from "../store";
import { t, word } from "../texts";
import { givePool } from "./pool-grant";

export const Pools = () => (
	<Register
		name="pools"
		noun="pool"
		at="/pools"
		file="user.cfg"
		id="poolid"
		columns={["poolid", "comment"]}
		fields={["poolid", "comment"]}
		add={{ rules: { poolid: { format: undefined } } }}
		edit={{ method: "PUT /pools", fields: ["comment"], brief: true }}
		remove={async ({ poolid }) =>
			sure({
				to: textOf(poolid),
				name: t("remove"),
				text: t("sureRemovePool", textOf(poolid)),
				consequences: await consequencesOf({ kind: "pool", id: textOf(poolid) }),
				call: ["DELETE", "/pools", { poolid: textOf(poolid) }],
			})
		}
		buttons={[may("Permissions.Modify") && { name: t("givePool"), act: givePool }]}
		actions={({ poolid }) => [{ name: t("members"), act: () => go("pool", textOf(poolid), "members") }]}
	/>
);

export function PoolMembers({ of }: { of: Resource }) {
	const poolid = of.pool;
	const describe = ({ vmid, storage, network }: Row) => (vmid ? guestName(vmid) : textOf(storage ?? network));
	const remove = ({ vmid, storage, network }: Row) =>
		sure({
			to: `${poolid}: ${describe({ vmid, storage, network })}`,
			name: t("remove"),
			text: t("leavesPool"),
			call: ["PUT", "/pools", { poolid, delete: 1, [vmid ? "vms" : storage ? "storage" : "network"]: textOf(vmid ?? storage ?? network) }],
		});
	return (
		<Register
			name="members"
			noun="member"
			at="/pools"
			of={of}
			query={{ poolid }}
			rows={([pool]: { members?: Row[] }[]) => pool?.members ?? []}
			id="id"
			needs="Pool.Allocate"
			columns={["name", "type", "node"]}
			cells={{
				name: (member) => <b>{describe(member)}</b>,
				type: (member) => word({ lxc: "container", qemu: "vm" }[textOf(member.type)] ?? textOf(member.type)),
			}}
			fields={["vms", "storage", "network", "allow-move"]}
			add={{ method: "PUT /pools", fixed: { poolid }, brief: true, wide: true }}
			edit={false}
			remove={remove}
		/>
	);
}

// The interfaces of a node. What is changed waits, and is applied all at once.

import { useEffect, useState } from "preact/hooks";
import { at, beside } from "../api";
import { Diff } from "../parts/diff";
import { Register } from "../parts/register";
import { sure } from "../parts/task";
import { type Resource, useStore } from "../store";
import { t } from "../texts";

export function NodeNetwork({ of: n }: { of: Resource }) {
	const path = at`/nodes/${n.node}/network`;
	const turn = useStore((s) => s.changes);
	const [changes, set] = useState<string>();
	useEffect(() => void beside(path, "changes").then(set, () => set(undefined)), [turn]);
	const act = (name: string, verb: "PUT" | "DELETE", text?: string) => sure({ to: `${n.node}: ${t("network")}`, name, text, call: [verb, path] });
	return (
		<section class="stack">
			{changes && (
				<section class="card">
					<p>{t("staged")}</p>
					<Diff lines={changes.split("\n").filter((line) => /^[-+](?![-+]{2} )/.test(line))} />
					<div class="bar">
						<button type="button" class="main" onClick={() => act(t("apply"), "PUT", t("sureNetwork", n.node))}>
							{t("apply")}
						</button>
						<button type="button" onClick={() => act(t("discard"), "DELETE")}>
							{t("discard")}
						</button>
					</div>
				</section>
			)}
			<Register
				name="interfaces"
				at="/nodes/{node}/network"
				of={n}
				id="iface"
				needs="Sys.Modify"
				columns={["iface", "type", "cidr", "bridge_ports", "active", "gateway", "comments"]}
				fields={["iface", "type", "cidr", "gateway", "cidr6", "gateway6", "bridge_ports", "slaves", "autostart", "bridge_vlan_aware", "comments"]}
				add={{ begin: { type: "bridge", autostart: "1" } }}
				edit={{ whole: true }}
			/>
		</section>
	);
}

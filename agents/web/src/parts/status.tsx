// What the agents report about a file.

import { ask } from "../api";
import { link } from "../router";
import { nameOf, type Resource } from "../store";
import { t } from "../texts";
import { useLoad } from "./load";

export type Complaint = { line?: number; key?: string; reason: string };
export type Fact = { key: string; value: string };
export type FileStatus = { state: string; facts?: Fact[]; pending?: Complaint[]; errors?: Complaint[] };

export const configFile = (g: Resource) => `nodes/${g.node}/${g.type === "lxc" ? "lxc" : "qemu-server"}/${g.vmid}.conf`;

export const readStatus = (path: string) => ask<FileStatus>("GET", "/etcpve/status", { path });

/** The status of a file; "" is not read. */
export const useStatus = (path: string, seconds = 5) => useLoad<FileStatus>(path && "/etcpve/status", { path }, seconds).data;

/** The mount points of a container that a backup includes. The record beside a volume decides if its line does not. */
export function useBackedUpMountPoints(g: Resource): string[] {
	const facts = useStatus(g.type === "lxc" ? configFile(g) : "")?.facts;
	return facts?.find((fact) => fact.key === "backed-up")?.value.split(" ") ?? [];
}

/** The VMID of the guest that a configuration, power or firewall file is about. */
export const vmidOf = (path: string) => Number(/(?:qemu-server|lxc|^power|^firewall)\/(\d+)(?:\.conf|\.fw)?$/.exec(path)?.[1]) || undefined;

const viewOfFile: [RegExp, string][] = [
	[/^storage\.cfg$/, "storages"],
	[/^jobs\.cfg$/, "backupJobs"],
	[/^replication\.cfg$/, "replication"],
	[/^remote-replication\.cfg$/, "replication/otherClusters"],
	[/^ceph[./]/, "ceph"],
	[/^ha\//, "highAvailability"],
	[/^sdn\//, "sdn"],
	[/^gitops\.cfg$/, "git"],
	[/cluster\.fw$/, "firewall"],
];

/** A file as people know it, which is the guest's name for the files of a guest, and the view that is about it. */
export function subjectOf(path: string, resources: Resource[] = []): { name: string; href: string } {
	const vmid = vmidOf(path);
	const g = vmid && resources.find((r) => r.vmid === vmid);
	if (g) return { name: nameOf(g), href: link("guest", vmid, path.endsWith(".fw") ? "firewall" : "summary") };
	const view = viewOfFile.find(([files]) => files.test(path))?.[1];
	return { name: path, href: view ? link(...view.split("/")) : link("file", ...path.split("/")) };
}

export function Complaints({ of = [], mild }: { of?: Complaint[]; mild?: boolean }) {
	return (
		<>
			{of.map((c) => (
				<p class={mild ? "alert warn" : "failure"} key={`${c.line}${c.key}${c.reason}`}>
					{[c.line && t("lineNumber", c.line), c.key, c.reason].filter(Boolean).join(": ")}
				</p>
			))}
		</>
	);
}

const obviousReason = /;?\s*not [^:;]+: it runs on \S+ already/g;

/** For each guest under high availability, where the manager has put it and what speaks against the other nodes. */
export function usePlacement(wanted = true): Record<string, string> {
	const reasons: Record<string, string> = {};
	for (const { key, value } of useStatus(wanted ? "ha/resources.cfg" : "", 10)?.facts ?? []) {
		if (/^(vm|ct):/.test(key)) reasons[key] = [reasons[key], value.replace(obviousReason, "")].filter(Boolean).join("\n");
	}
	return reasons;
}

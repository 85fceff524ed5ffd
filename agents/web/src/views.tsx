// The table of views: what there is to see of what, and under which name in the address. A
// new view is a file in views and a row here.

import type { JSX } from "preact";
import { lazy } from "./parts/lazy";
import { Heading } from "./parts/state";
import type { Resource } from "./store";
import type { Text } from "./texts";
import { GuestHead, GuestSummary } from "./views/guest-summary";
import { Guests, GuestsOf } from "./views/guests";
import { ClusterTasks, TasksOf } from "./views/tasks";

// All other views are fetched when they are opened.
const certificates = () => import("./views/certificates");
const cluster = () => import("./views/cluster");
const consoles = () => import("./views/console");
const file = () => import("./views/file");
const firewall = () => import("./views/firewall");
const nodes = () => import("./views/nodes");
const permissions = () => import("./views/permissions");
const pools = () => import("./views/pools");
const replication = () => import("./views/replication");
const reports = () => import("./views/reports");
const settings = () => import("./views/guest-settings");
const storages = () => import("./views/storages");
const system = () => import("./views/node-system");

/** A view, and the privileges of which a user needs one to be offered it. The search finds its sections too. */
type Place = { name: Text; show: (props: object) => JSX.Element; needs?: string; sections?: Text[] };

export const home: Place = { name: "guests", show: Guests };

/** Views of the whole cluster, in the groups of its menu: #/guests. */
export const menu: { group: Text; places: Place[] }[] = [
	{
		group: "groupResources",
		places: [
			{ name: "cluster", show: lazy(cluster, "Cluster"), needs: "Sys.Audit" },
			home,
			{ name: "nodes", show: lazy(nodes, "Nodes"), needs: "Sys.Audit" },
			{ name: "storages", show: lazy(storages, "Storages"), needs: "Datastore" },
			{ name: "ceph", show: lazy(() => import("./views/ceph"), "Ceph"), needs: "Sys.Audit", sections: ["osds", "cephFS"] },
			{ name: "san", show: lazy(() => import("./views/san"), "SAN"), needs: "Sys.Audit", sections: ["luns", "multipathEntries"] },
			{ name: "mappings", show: lazy(() => import("./views/mappings"), "Mappings"), needs: "Mapping" },
			{ name: "tasks", show: ClusterTasks },
		],
	},
	{
		group: "groupProtection",
		places: [
			{ name: "backupJobs", show: lazy(() => import("./views/backup-jobs"), "BackupJobs"), needs: "Sys.Audit" },
			{
				name: "otherJobs",
				show: lazy(() => import("./views/other-jobs"), "OtherJobs"),
				needs: "Sys.Audit",
				sections: ["clusterBackupJobs", "pullJobs", "verifyJobs", "pruneJobs", "snapshotJobs", "updateJobs"],
			},
			{ name: "replication", show: lazy(replication, "Replication"), needs: "Sys.Audit", sections: ["otherClusters"] },
			{ name: "highAvailability", show: lazy(() => import("./views/ha"), "HA"), needs: "Sys.Audit" },
			{ name: "trash", show: lazy(() => import("./views/trash"), "Trash"), needs: "Sys.Audit VM.Allocate VM.Config.Disk" },
		],
	},
	{
		group: "network",
		places: [
			{ name: "sdn", show: lazy(() => import("./views/sdn"), "SDN"), needs: "SDN.Audit SDN.Allocate", sections: ["zones", "vnets", "addresses"] },
			{ name: "firewall", show: lazy(firewall, "ClusterFirewall"), needs: "Sys.Audit" },
			{ name: "acme", show: lazy(certificates, "ACME"), needs: "Sys.Modify" },
		],
	},
	{
		group: "groupAccess",
		places: [
			{
				name: "permissions",
				show: lazy(permissions, "Permissions"),
				needs: "Sys.Audit User Group Permissions",
				sections: ["users", "groups", "roles", "tokens", "secondFactor", "realms"],
			},
			{ name: "pools", show: lazy(pools, "Pools"), needs: "Sys.Audit" },
		],
	},
	{
		group: "groupAdministration",
		places: [
			{ name: "alerts", show: lazy(() => import("./views/alerts"), "Alerts"), needs: "Sys.Audit", sections: ["silences", "heartbeats"] },
			{ name: "notifications", show: lazy(() => import("./views/notifications"), "Notifications"), needs: "Mapping.Audit Mapping.Modify" },
			{ name: "updates", show: lazy(system, "ClusterUpdates"), needs: "Sys.Modify" },
			{ name: "settings", show: lazy(() => import("./views/settings"), "Settings"), needs: "Sys.Audit" },
			{ name: "past", show: lazy(() => import("./views/past"), "Past"), sections: ["transaction", "refusedSaves"] },
			{ name: "git", show: lazy(() => import("./views/git"), "Git"), needs: "Sys.Audit" },
		],
	},
];

export const places = menu.flatMap((group) => group.places);

/** Views that other things lead to than the menu. */
export const hidden: Place[] = [
	{ name: "account", show: lazy(() => import("./views/account"), "Account") },
	{ name: "accessReport", show: lazy(reports, "AccessReport") },
	{ name: "backupReport", show: lazy(reports, "BackupReport") },
	{ name: "file", show: lazy(file, "AnyFile") },
	{ name: "manual", show: lazy(() => import("./views/manual"), "Manual") },
];

type Of = (props: { of: Resource }) => JSX.Element;

/** A kind of object: #/guest/100/hardware. */
export type Kind = {
	/** How many parts of the address name it. */
	names: number;
	head: Of;
	/** Some views are only for one type of guest, and some work anywhere: while the object's node is offline, too. */
	views: { name: Text; show: Of; needs?: string; only?: "qemu" | "lxc"; anywhere?: boolean }[];
};

const grants = { name: "permissions", show: lazy(permissions, "Grants"), needs: "Permissions.Modify", anywhere: true } as const;

export const kinds: Record<string, Kind> = {
	guest: {
		names: 1,
		head: GuestHead,
		views: [
			{ name: "summary", show: GuestSummary },
			{ name: "console", show: lazy(consoles, "GuestConsole"), needs: "VM.Console" },
			{ name: "hardware", show: lazy(settings, "GuestHardware") },
			{ name: "network", show: lazy(settings, "GuestNetwork"), only: "lxc" },
			{ name: "cloudInit", show: lazy(settings, "GuestCloudInit"), only: "qemu" },
			{ name: "options", show: lazy(settings, "GuestOptions") },
			{ name: "snapshots", show: lazy(() => import("./views/guest-snapshots"), "GuestSnapshots") },
			{ name: "backups", show: lazy(() => import("./views/guest-backups"), "GuestBackups"), needs: "VM.Backup", anywhere: true },
			{ name: "replication", show: lazy(replication, "GuestReplication"), needs: "VM.Replicate" },
			{ name: "firewall", show: lazy(firewall, "GuestFirewall") },
			{ name: "inGuest", show: lazy(() => import("./views/guest-agent"), "GuestAgent"), needs: "VM.GuestAgent" },
			{ name: "monitor", show: lazy(consoles, "Monitor"), needs: "Sys.Audit Sys.Modify", only: "qemu" },
			grants,
			{ name: "file", show: lazy(file, "GuestFile"), anywhere: true },
			{ name: "tasks", show: TasksOf },
		],
	},
	node: {
		names: 1,
		head: lazy(nodes, "NodeHead"),
		views: [
			{ name: "summary", show: lazy(nodes, "NodeSummary"), needs: "Sys.Audit" },
			{ name: "guests", show: GuestsOf, anywhere: true },
			{ name: "console", show: lazy(consoles, "NodeConsole"), needs: "Sys.Console" },
			{ name: "network", show: lazy(() => import("./views/node-network"), "NodeNetwork"), needs: "Sys.Audit" },
			{ name: "disks", show: lazy(() => import("./views/node-disks"), "NodeDisks"), needs: "Sys.Audit" },
			{ name: "settings", show: lazy(system, "NodeSettings"), needs: "Sys.Audit" },
			{ name: "certificates", show: lazy(certificates, "Certificates"), needs: "Sys.Audit" },
			{ name: "services", show: lazy(system, "NodeServices"), needs: "Sys.Audit" },
			{ name: "updates", show: lazy(system, "NodeUpdates"), needs: "Sys.Modify" },
			{ name: "maintenance", show: lazy(() => import("./views/node-maintenance"), "NodeMaintenance"), needs: "Sys.Modify" },
			{ name: "firewall", show: lazy(firewall, "NodeFirewall"), needs: "Sys.Audit" },
			{ name: "replication", show: lazy(replication, "LocalReplication"), needs: "Sys.Audit" },
			{ name: "accessLog", show: lazy(system, "NodeAccessLog"), needs: "Sys.Syslog" },
			{ name: "journal", show: lazy(system, "NodeJournal"), needs: "Sys.Syslog" },
			{ name: "tasks", show: TasksOf },
		],
	},
	storage: {
		names: 2,
		head: Heading,
		views: [
			{ name: "content", show: lazy(() => import("./views/storage-content"), "StorageContent") },
			{ name: "summary", show: lazy(storages, "StorageSummary") },
			grants,
		],
	},
	pool: {
		names: 1,
		head: Heading,
		views: [
			{ name: "guests", show: GuestsOf },
			{ name: "summary", show: lazy(cluster, "PoolSummary") },
			{ name: "members", show: lazy(pools, "PoolMembers") },
			{ name: "trash", show: lazy(() => import("./views/trash"), "PoolTrash"), needs: "VM.Allocate" },
			grants,
		],
	},
};

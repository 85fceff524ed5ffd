// The table of views: what there is to see of what, and under which name in the address. A
// new view is a file in views and a row here.

import type { JSX } from "preact";
import { Heading } from "./parts/state";
import type { Resource } from "./store";
import type { Text } from "./texts";
import { Account } from "./views/account";
import { BackupJobs } from "./views/backup-jobs";
import { ACME, Certificates } from "./views/certificates";
import { Cluster } from "./views/cluster";
import { GuestConsole, Monitor, NodeConsole } from "./views/console";
import { AnyFile, GuestFile } from "./views/file";
import { ClusterFirewall, GuestFirewall, NodeFirewall } from "./views/firewall";
import { GuestBackups } from "./views/guest-backups";
import { GuestCloudInit, GuestHardware, GuestNetwork, GuestOptions } from "./views/guest-settings";
import { GuestSnapshots } from "./views/guest-snapshots";
import { GuestHead, GuestSummary } from "./views/guest-summary";
import { Guests, GuestsOf } from "./views/guests";
import { HA } from "./views/ha";
import { Mappings } from "./views/mappings";
import { NodeDisks } from "./views/node-disks";
import { NodeNetwork } from "./views/node-network";
import { NodeJournal, NodeServices, NodeSettings, NodeSubscription, NodeUpdates } from "./views/node-system";
import { NodeHead, NodeSummary, Nodes } from "./views/nodes";
import { Notifications } from "./views/notifications";
import { Past } from "./views/past";
import { Grants, Permissions } from "./views/permissions";
import { PoolMembers, Pools } from "./views/pools";
import { Replication, ReplicationJobs } from "./views/replication";
import { Settings } from "./views/settings";
import { StorageContent } from "./views/storage-content";
import { StorageSummary, Storages } from "./views/storages";
import { ClusterTasks, TasksOf } from "./views/tasks";

/** A view, and the privileges of which a user needs one to be offered it. */
type Place = { name: Text; show: () => JSX.Element; needs?: string };

export const home: Place = { name: "guests", show: Guests };

/** Views of the whole cluster: #/guests. */
export const places: Place[] = [
	{ name: "cluster", show: Cluster, needs: "Sys.Audit" },
	home,
	{ name: "nodes", show: Nodes, needs: "Sys.Audit" },
	{ name: "storages", show: Storages, needs: "Datastore" },
	{ name: "tasks", show: ClusterTasks },
	{ name: "backupJobs", show: BackupJobs, needs: "Sys.Audit" },
	{ name: "replication", show: ReplicationJobs, needs: "Sys.Audit" },
	{ name: "highAvailability", show: HA, needs: "Sys.Audit" },
	{ name: "firewall", show: ClusterFirewall, needs: "Sys.Audit" },
	{ name: "permissions", show: Permissions, needs: "Sys.Audit User Group Permissions" },
	{ name: "pools", show: Pools, needs: "Sys.Audit" },
	{ name: "mappings", show: Mappings, needs: "Mapping" },
	{ name: "acme", show: ACME, needs: "Sys.Modify" },
	{ name: "notifications", show: Notifications, needs: "Mapping.Audit Mapping.Modify" },
	{ name: "settings", show: Settings, needs: "Sys.Audit" },
	{ name: "past", show: Past },
];

/** Views that other things lead to than the menu. */
export const hidden: Place[] = [
	{ name: "account", show: Account },
	{ name: "file", show: AnyFile },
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

const grants = { name: "permissions", show: Grants, needs: "Permissions.Modify", anywhere: true } as const;

export const kinds: Record<string, Kind> = {
	guest: {
		names: 1,
		head: GuestHead,
		views: [
			{ name: "summary", show: GuestSummary },
			{ name: "console", show: GuestConsole, needs: "VM.Console" },
			{ name: "hardware", show: GuestHardware },
			{ name: "network", show: GuestNetwork, only: "lxc" },
			{ name: "cloudInit", show: GuestCloudInit, only: "qemu" },
			{ name: "options", show: GuestOptions },
			{ name: "snapshots", show: GuestSnapshots },
			{ name: "backups", show: GuestBackups, needs: "VM.Backup" },
			{ name: "replication", show: Replication, needs: "VM.Replicate" },
			{ name: "firewall", show: GuestFirewall },
			{ name: "monitor", show: Monitor, needs: "Sys.Audit Sys.Modify", only: "qemu" },
			grants,
			{ name: "file", show: GuestFile, anywhere: true },
			{ name: "tasks", show: TasksOf },
		],
	},
	node: {
		names: 1,
		head: NodeHead,
		views: [
			{ name: "summary", show: NodeSummary, needs: "Sys.Audit" },
			{ name: "guests", show: GuestsOf, anywhere: true },
			{ name: "console", show: NodeConsole, needs: "Sys.Console" },
			{ name: "network", show: NodeNetwork, needs: "Sys.Audit" },
			{ name: "disks", show: NodeDisks, needs: "Sys.Audit" },
			{ name: "settings", show: NodeSettings, needs: "Sys.Audit" },
			{ name: "certificates", show: Certificates, needs: "Sys.Audit" },
			{ name: "services", show: NodeServices, needs: "Sys.Audit" },
			{ name: "updates", show: NodeUpdates, needs: "Sys.Modify" },
			{ name: "firewall", show: NodeFirewall, needs: "Sys.Audit" },
			{ name: "replication", show: Replication, needs: "Sys.Audit" },
			{ name: "journal", show: NodeJournal, needs: "Sys.Syslog" },
			{ name: "tasks", show: TasksOf },
			{ name: "subscription", show: NodeSubscription, needs: "Sys.Audit" },
		],
	},
	storage: { names: 2, head: Heading, views: [{ name: "content", show: StorageContent }, { name: "summary", show: StorageSummary }, grants] },
	pool: { names: 1, head: Heading, views: [{ name: "guests", show: GuestsOf }, { name: "members", show: PoolMembers }, grants] },
};

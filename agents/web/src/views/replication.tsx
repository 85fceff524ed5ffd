// Replication: the jobs of the cluster, and their state on a node or for a guest.

import { Register, type Row } from "../parts/register";
import type { Resource } from "../store";
import { t } from "../texts";
import { NextRuns } from "./backup-jobs";

export const ReplicationJobs = ({ vmid }: { vmid?: number } = {}) => (
	<>
		<p class="alert warn">{t("notReplicated")}</p>
		<Register
			name="replication"
			at="/cluster/replication"
			file="replication.cfg"
			id="id"
			needs="VM.Replicate"
			rows={(jobs: Row[]) => jobs.filter((job) => !vmid || String(job.id).startsWith(`${vmid}-`))}
			columns={["id", "target", "schedule", "disable", "comment"]}
			fields={["id", "target", "schedule", "rate", "disable", "comment"]}
			form={{ extra: (values) => <NextRuns {...values} /> }}
			add={{ fixed: { type: "local" }, begin: vmid ? { id: `${vmid}-0` } : {} }}
		/>
	</>
);

export const Replication = ({ of }: { of: Resource }) => (
	<>
		<ReplicationJobs vmid={of.vmid} />
		<Register name="state" at="/nodes/{node}/replication" of={of} query={{ guest: of.vmid }} id="id" columns={["id", "error", "target", "last_sync"]} />
	</>
);

// The options of the datacenter, and the servers that it sends its metrics to.

import { Register, Sheet } from "../parts/register";

export const Settings = () => (
	<>
		<Sheet
			name="options"
			at="/cluster/options"
			file="datacenter.cfg"
			needs="Sys.Modify"
			fields={["keyboard", "email_from", "http_proxy", "mac_prefix", "max_workers", "migration", "ha", "next-id"]}
		/>
		<Register
			name="metricServers"
			at="/cluster/metrics/server"
			file="status.cfg"
			id="id"
			needs="Sys.Modify"
			detail
			columns={["id", "type", "server", "port", "disable"]}
			fields={["id", "type", "server", "port", "disable"]}
			add={{ method: "POST /cluster/metrics/server/{id}" }}
		/>
	</>
);

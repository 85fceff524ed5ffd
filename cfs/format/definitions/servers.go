package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// MetricServers is status.cfg: where load and counters are sent.
var MetricServers = &section.Definition{
	ID: named("pve-configid"),
	Base: schema.Keys{
		"api-path-prefix":          text().Help("Path to put before /api/v2/write, for an InfluxDB behind a reverse proxy."),
		"bucket":                   text().Help("InfluxDB bucket for HTTP; the default is proxmox."),
		"disable":                  boolean().Help("Disable this entry without deleting it. The default is 0."),
		"influxdbproto":            oneOf("udp http https").Else("udp").Help("Protocol for sending metrics to InfluxDB."),
		"max-body-size":            integer(1).Help("Maximum size of an InfluxDB request in bytes; the default is 25000000."),
		"mtu":                      integer(512, 65536).Help("Maximum size of a UDP packet in bytes; the default is 1500."),
		"organization":             text().Help("InfluxDB organization for HTTP; the default is proxmox."),
		"otel-compression":         oneOf("none gzip").Help("Compression of OpenTelemetry requests; the default is gzip."),
		"otel-headers":             text(1024).Secret().Help("Extra HTTP headers for OpenTelemetry, as a JSON object in base64."),
		"otel-max-body-size":       integer(1024).Help("Maximum size of an OpenTelemetry request in bytes; the default is 10000000."),
		"otel-path":                text().Help("URL path of the OpenTelemetry collector; the default is /v1/metrics."),
		"otel-protocol":            oneOf("http https").Help("Protocol for the OpenTelemetry collector; the default is https."),
		"otel-resource-attributes": text(1024).Help("Extra OpenTelemetry resource attributes, as a JSON object in base64."),
		"otel-timeout":             integer(1, 10).Help("Timeout of an OpenTelemetry request in seconds; the default is 5."),
		"otel-verify-ssl":          boolean().Else(1).Help("Verify the server's TLS certificate."),
		"path":                     named("graphite-path").Help("Prefix of all Graphite metric names; the default is proxmox."),
		"port":                     required(integer(1, 65536)).Help("Port of the server."),
		"proto":                    oneOf("udp tcp").Help("Protocol for sending metrics to Graphite; the default is udp."),
		"server":                   required(named("address")).Help("Host name or IP address of the server."),
		"timeout":                  integer(0).Help("Timeout for sending metrics, in seconds; the default is 5."),
		"token":                    text().Secret().Help("InfluxDB API token. The API stores it in priv/metricserver."),
		"verify-certificate":       boolean().Else(1).Help("Verify the server's TLS certificate."),
	},
	Types: kinds(map[string]string{
		"graphite":      "disable? mtu? path? port? proto? server timeout?",
		"influxdb":      "api-path-prefix? bucket? disable? influxdbproto? max-body-size? mtu? organization? port server timeout? token? verify-certificate?",
		"opentelemetry": "disable? otel-compression? otel-headers? otel-max-body-size? otel-path? otel-protocol? otel-resource-attributes? otel-timeout? otel-verify-ssl? port? server",
	}),
}

// CPUModels is virtual-guest/cpu-models.conf.
var CPUModels = &section.Definition{
	StopsAt: section.NoKey,
	Base: schema.Keys{
		"cputype":         text().Help("Name of the CPU model. Custom models start with custom-."),
		"flags":           matches("[+-][a-zA-Z0-9_.-]+(;[+-][a-zA-Z0-9_.-]+)*").Help("CPU flags to add (+FLAG) or remove (-FLAG), separated by semicolons."),
		"guest-phys-bits": integer(32, 64).Help("Number of physical address bits that the guest may use."),
		"hidden":          boolean().Help("Hide from the guest that it runs under KVM."),
		"hv-vendor-id":    matches("[a-zA-Z0-9]{1,12}").Help("Hyper-V vendor ID that Windows guests see."),
		"level":           integer(0, 4294967295).Help("Highest basic CPUID leaf that the guest can query."),
		"phys-bits":       named("pve-phys-bits").Help("Physical address width of the virtual CPU in bits (8 to 64), or host for the node's."),
		"reported-model":  matches("[a-zA-Z0-9._-]+").Help("Built-in QEMU model on which a custom CPU model is based; the default is kvm64."),
	},
	Types: kinds(map[string]string{
		"cpu-model": "cputype? flags? guest-phys-bits? hidden? hv-vendor-id? level? phys-bits? reported-model?",
	}),
}

// ACMEPlugins is priv/acme/plugins.cfg.
var ACMEPlugins = &section.Definition{
	StopsAt: section.NoKey,
	ID:      named("pve-configid"),
	Base: schema.Keys{
		"api":              matches("[a-z0-9_]+").Help("DNS provider's API through which the ACME challenge record is created."),
		"data":             text().Secret().Help("Credentials for the DNS provider's API: lines of NAME=VALUE, in base64."),
		"disable":          boolean().Help("Disable this entry without deleting it. The default is 0."),
		"nodes":            named("pve-node-list").Help("Nodes that use this entry, separated by commas. The default is all nodes."),
		"validation-delay": integer(0, 172800).Help("Seconds to wait for the DNS record to spread before the CA checks it; the default is 30."),
	},
	Types: kinds(map[string]string{
		"dns":        "api data? disable? nodes? validation-delay?",
		"standalone": "disable? nodes?",
	}),
}

package definitions

import (
	"strconv"

	"etcpve/cfs/format/schema"
)

// Datacenter is datacenter.cfg: settings of the whole cluster.
var Datacenter = schema.Keys{
	"bwlimit":      properties(bandwidth).Help("Bandwidth limits for each kind of operation, in KiB/s. The default is no limit."),
	"consent-text": text(65536).Help("Text that users must accept on the login page, as Markdown in base64 or as one line of plain text."),
	"console":      oneOf("applet vv html5 xtermjs").Help("Has no effect: the web interface chooses the console by the guest's display."),
	"crs": properties(schema.Keys{
		"ha":                              oneOf("basic static dynamic").Help("How HA measures a node's load: by number of guests (basic, the default), configured CPU and memory (static), or actual usage (dynamic)."),
		"ha-auto-rebalance":               boolean().Help("Migrate running HA guests automatically to balance the load."),
		"ha-auto-rebalance-hold-duration": needs("ha-auto-rebalance", number(0)).Help("Number of HA rounds for which an imbalance must persist before a migration; the default is 3."),
		"ha-auto-rebalance-margin":        needs("ha-auto-rebalance", number(0, 100)).Help("Percentage by which a migration must reduce the imbalance; the default is 10."),
		"ha-auto-rebalance-method":        needs("ha-auto-rebalance", oneOf("bruteforce topsis")).Help("Choose the migration that leaves the least imbalance (bruteforce), or the one with the best TOPSIS score."),
		"ha-auto-rebalance-threshold":     needs("ha-auto-rebalance", number(0, 100)).Help("Load imbalance in percent that triggers a migration; the default is 30."),
		"ha-rebalance-on-start":           boolean().Help("Choose the best node each time an HA guest is started."),
	}).Help("Cluster resource scheduling: how HA chooses the node for a guest."),
	"description":       text(65536).Help("Free-form description."),
	"email_from":        named("email-opt").Help("Sender address of notification mails."),
	"fencing":           oneOf("watchdog hardware both").Help("Has no effect: a failed node is always fenced by its watchdog."),
	"firewall-rule-pos": oneOf("use ignore").Help("Whether the API inserts a new firewall rule at its parameter pos: use (the default), or ignore, which inserts it first as Proxmox VE does. Ansible's proxmox_firewall needs ignore."),
	"ha": properties(schema.Keys{
		"shutdown_policy": required(oneOf("freeze failover conditional migrate")).Help("What happens to HA guests when their node shuts down: freeze (wait for the node), failover or migrate. The default, conditional, freezes on a reboot and fails over on a shutdown."),
	}).Help("Cluster-wide settings of high availability."),
	"ha-lease":    integer(25, 120).Help("Seconds for which a node's HA locks stay valid without a renewal, and so about the time until the guests of a failed node are restarted. The default is 120. A shorter lease also resets a node after a shorter loss of quorum."),
	"http_proxy":  matches("http://.*").Help("Proxy for downloads and other outgoing HTTP requests, as http://host:port."),
	"keyboard":    oneOf("de de-ch da en-gb en-us es fi fr fr-be fr-ca fr-ch hu is it ja lt mk nl no pl pt pt-br sv sl tr").Help("Has no effect: set the keyboard layout for each VM."),
	"language":    oneOf("ar ca da de en es eu fa fr hr he it ja ka kr nb nl nn pl pt_BR ru sl sv tr ukr zh_CN zh_TW").Help("Has no effect: each browser chooses its language on the login page."),
	"location":    properties(locationKeys).Help("Geographic location. It is stored and has no effect."),
	"mac_prefix":  named("mac-prefix").Help("Prefix of generated MAC addresses; the default is BC:24:11."),
	"max_workers": integer(1).Help("Number of guests on which a bulk action works at the same time."),
	"migration": properties(schema.Keys{
		"network": named("CIDR").Help("Network to use for migrations, in CIDR notation."),
		"type":    required(preset(oneOf("secure insecure"))).Help("Has no effect: migrations are always encrypted."),
	}).Help("Network settings for migrations."),
	"migration_unsecure": boolean().Help("Has no effect: migrations are always encrypted."),
	"next-id": properties(schema.Keys{
		"enforce": boolean().Help("Refuse a new guest whose VMID is outside the range or, with unique, was used before."),
		"unique":  boolean().Help("Never suggest the VMID of a guest that was deleted or renumbered."),
		"lower":   integer(100, 999999999).Help("Lowest VMID to suggest; the default is 100."),
		"upper":   integer(100, 1000000000).Help("Suggest only VMIDs below this one; the default is 1000000."),
	}).Help("Range from which free VMIDs are suggested."),
	"notify": properties(schema.Keys{
		"fencing":                oneOf("always never").Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
		"package-updates":        oneOf("auto always never").Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
		"replication":            oneOf("always never").Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
		"target-fencing":         text().Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
		"target-package-updates": text().Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
		"target-replication":     text().Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
	}).Help("Has no effect: the matchers in notifications.cfg decide who is notified."),
	"registered-tags": matches(`(?:(?^i:[a-z0-9_][a-z0-9_\-\+\.]*);)*(?^i:[a-z0-9_][a-z0-9_\-\+\.]*)`).Help("Tags that only users with Sys.Modify on / may set, separated by semicolons."),
	"replication": properties(schema.Keys{
		"network": named("CIDR").Help("Network for replication traffic, in CIDR notation. The default is the migration network."),
		"type":    required(preset(oneOf("secure insecure"))).Help("Has no effect: traffic between nodes is always encrypted."),
	}).Help("Settings for storage replication."),
	"require-kvm":   boolean().Help("Refuse to start a VM on a node where KVM does not work, unless the VM has kvm: 0. By default, it is emulated with a warning."),
	"restore-power": boolean().Help("When a node boots, start all guests that were running, not only those with onboot."),
	"sdn-apply":     oneOf("manual auto").Help("When saved changes of the SDN configuration take effect: manual (the default) waits for the next apply, and auto applies every valid change."),
	"tag-style": properties(schema.Keys{
		"case-sensitive": boolean().Help("Treat tags that differ only in case as different tags."),
		"color-map":      matches(`(?:(?^i:[a-z0-9_][a-z0-9_\-\+\.]*):[0-9a-fA-F]{6}(?::[0-9a-fA-F]{6})?)(?:;(?:(?^i:[a-z0-9_][a-z0-9_\-\+\.]*):[0-9a-fA-F]{6}(?::[0-9a-fA-F]{6})?))*`).Help("Colours of tags, as TAG:BACKGROUND or TAG:BACKGROUND:TEXT in hexadecimal RGB, separated by semicolons."),
		"ordering":       oneOf("config alphabetical").Help("Sort a guest's tags alphabetically (the default), or keep the order of its configuration."),
		"shape":          oneOf("full circle dense none").Help("Has no effect: tags always have the same shape."),
	}).Help("Appearance of tags in the web interface."),
	"token-policy": properties(schema.Keys{
		"allow-extension-on-regenerate": boolean().Help("Allow a later expiry date despite disallow-expiry-extension if the token gets a new secret."),
		"default-to-max-lifetime":       boolean().Help("Give a token that a tool creates without an expiry date the max-lifetime, instead of refusing it."),
		"disallow-expiry-extension":     boolean().Help("Refuse to postpone or remove the expiry date of a token."),
		"max-lifetime":                  integer(1).Help("Longest lifetime of a token in seconds, counted from when its expiry date is set. It implies require-expiry."),
		"require-expiry":                boolean().Help("Refuse a new token without an expiry date, and the removal of one."),
		"require-privilege-separation":  boolean().Help("Refuse to create a token with all privileges of its user, or to give them to one."),
	}).Help("Rules for new API tokens and for changes of their settings. Existing tokens keep working."),
	"trash-days": integer(0, 36500).Help("Days for which destroyed guests and removed volumes stay in the trash. With 0 they are freed at once. Without it, only guests removed in the web interface or with --trash stay, for 7 days."),
	"u2f": properties(schema.Keys{
		"appid":  text().Help("Has no effect: security keys are used through WebAuthn."),
		"origin": text().Help("Has no effect: security keys are used through WebAuthn."),
	}).Help("Has no effect: security keys are used through WebAuthn."),
	"user-tag-access": properties(schema.Keys{
		"user-allow":      oneOf("none list existing free").Help("Tags that users may set: none, those in user-allow-list (list), also those in use (existing), or any (free, the default)."),
		"user-allow-list": matches(`(?^i:[a-z0-9_][a-z0-9_\-\+\.]*)(?:;(?^i:[a-z0-9_][a-z0-9_\-\+\.]*))*`).Help("Tags that users may set with user-allow list or existing, separated by semicolons."),
	}).Help("Which tags users without Sys.Modify on / may set on their guests."),
	"webauthn": properties(schema.Keys{
		"allow-subdomains": boolean().Help("Also accept WebAuthn logins from subdomains of the origin."),
		"id":               text().Help("WebAuthn relying party ID: the site's domain name. Changing it invalidates registered keys."),
		"origin":           text().Help("URL at which users open the web interface, such as https://pve.example.org:8006."),
		"rp":               text().Help("Name of the site that the browser shows when a security key is used."),
	}).Help("WebAuthn settings for security keys and passkeys."),
}

// Node is nodes/NODE/config: settings of one node. The keys acmedomain0 to
// acmedomain5 come from a series.
var Node = withSeries("acmedomain", 6, properties(schema.Keys{
	"alias":  named("pve-acme-alias").Help("Domain in which the DNS challenge record is created instead, through a CNAME."),
	"domain": required(preset(named("pve-acme-domain"))).Help("Domain name to include in the certificate."),
	"plugin": named("pve-configid").Help("ACME challenge plugin for this domain; the default, standalone, answers on port 80."),
}).Help("A domain of the node's ACME certificate, with its challenge plugin."), schema.Keys{
	"acme": properties(schema.Keys{
		"account": named("pve-configid").Help("Name of the ACME account; the default is the account named default."),
		"domains": named("pve-acme-domain-list").Help("Domains that are validated over HTTP on port 80, separated by semicolons."),
	}).Help("ACME account and domains for the node's certificate."),
	"ballooning-target":     integer(0, 100).Help("The node's memory usage, in percent, that automatic ballooning aims for; the default is 80."),
	"description":           text(65536).Help("Free-form description."),
	"location":              properties(locationKeys).Help("Geographic location. It is stored and has no effect."),
	"network-confirm":       oneOf("auto manual").Help("How a change of the node's network is confirmed: by the node itself once its cluster and clients answer (auto, the default), or only by an administrator (manual)."),
	"network-timeout":       integer(1, 3600).Help("Seconds after which an unconfirmed change of the node's network is rolled back; the default is 60, or 30 if the cluster has HA resources."),
	"startall-onboot-delay": integer(0, 300).Help("Seconds to wait after boot before guests are started; the default is 0."),
	"wakeonlan": properties(schema.Keys{
		"bind-interface":    named("pve-iface").Help("Interface from which the Wake-on-LAN packet is sent."),
		"broadcast-address": named("ipv4").Help("IPv4 broadcast address for the Wake-on-LAN packet; the default is 255.255.255.255."),
		"mac":               required(preset(named("mac-addr"))).Help("MAC address of the interface that wakes the node."),
	}).Help("Wake-on-LAN settings with which other nodes power this node on."),
})

// locationKeys is where a machine stands.
var locationKeys = schema.Keys{
	"latitude":  required(number(-90, 90)).Help("Latitude in degrees."),
	"longitude": required(number(-180, 180)).Help("Longitude in degrees."),
	"name":      text(128).Help("Name of the location."),
}

// withSeries adds the numbered keys name0, name1, … to keys.
func withSeries(name string, count int, p *schema.Property, keys schema.Keys) schema.Keys {
	for i := range count {
		keys[name+strconv.Itoa(i)] = p
	}
	return keys
}

package definitions

import (
	"etcpve/cfs/format/matcher"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// Notifications is notifications.cfg: who is told of what.
var Notifications = &section.Definition{
	StopsAt: section.NoKey, // a failure must still be reported
	ID:      named("pve-configid"),
	Base: schema.Keys{
		"author":         text().Help("Display name of the mail's sender; the default is etcpve."),
		"body":           text().Help("Template of the webhook's request body, in base64."),
		"comment":        text().Help("Free-form comment."),
		"disable":        boolean().Help("Disable this entry without deleting it. The default is 0."),
		"expression":     text().Help("Conditions as one line of JSON, in place of the match keys, mode and invert-match."),
		"from-address":   text().Help("Mail address of the sender."),
		"header":         many(text()).Secret().Help("HTTP header of the webhook's request, as name=NAME,value=BASE64. Can be repeated."),
		"invert-match":   boolean().Help("Select the events that do not match the conditions."),
		"mailto":         many(named("email-or-username")).Help("Mail address of a recipient. Can be repeated."),
		"mailto-user":    many(named("pve-userid")).Help("User whose mail address gets the notification. Can be repeated."),
		"match-calendar": many(text()).Help("Match events in this time range, such as mon..fri 8:00-17:00."),
		"match-field":    many(text()).Help("Match events by a field, as exact:NAME=VALUE or regex:NAME=PATTERN."),
		"match-severity": many(text()).Help("Match events of these severities: info, notice, warning, error or unknown."),
		"method":         oneOf("post put get").Help("HTTP method of the webhook's request."),
		"origin":         oneOf("user-created builtin modified-builtin").Help("Whether the entry is built in or was created by a user. It is set automatically."),
		"port":           integer().Help("Port of the SMTP server. The default is 465 for tls, 587 for starttls and 25 for insecure."),
		"server":         text().Help("Host name of the SMTP server, or URL of the Gotify server."),
		"target":         many(named("pve-configid")).Help("Notification target that gets the matching events. Can be repeated."),
		"url":            text().Help("URL of the webhook. It can contain template variables."),
		"username":       text().Help("User name for logging in to the server."),
	},
	Isolated: true,
	Types: withMatcherCheck(own(map[string]schema.Keys{
		"matcher": {"mode": oneOf("all any").Help("Whether all conditions must match (the default), or any one.")},
		"smtp":    {"mode": oneOf("insecure starttls tls").Help("Encryption of the SMTP connection; the default is tls.")},
	}, kinds(map[string]string{
		"gotify":   "comment? disable? origin? server",
		"matcher":  "comment? disable? expression? invert-match? match-calendar? match-field? match-severity? origin? target?",
		"sendmail": "author? comment? disable? from-address? mailto? mailto-user? origin?",
		"smtp":     "author? comment? disable? from-address mailto? mailto-user? origin? port? server username?",
		"webhook":  "body? comment? disable? header? method origin? url",
	}))),
}

func withMatcherCheck(types map[string]*section.Type) map[string]*section.Type {
	types["matcher"].Check = matcher.Check
	return types
}

// NotificationSecrets is priv/notifications.cfg: what root alone may read of the same sections.
var NotificationSecrets = &section.Definition{
	StopsAt: section.NoKey,
	ID:      named("pve-configid"),
	Base: schema.Keys{
		"password": text().Secret().Help("Password for the SMTP server."),
		"secret":   many(text()).Secret().Help("A secret that the webhook's templates can use, as name=NAME,value=BASE64. Can be repeated."),
		"token":    text().Secret().Help("Application token for the Gotify server."),
	},
	Types: kinds(map[string]string{
		"gotify":  "token",
		"smtp":    "password?",
		"webhook": "secret?",
	}),
}

package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// Realms is domains.cfg: where users authenticate.
var Realms = &section.Definition{
	// Without these lines, a login would need less proof, or send its password less protected.
	StopsAt: section.OnlyKeys("acr-values", "mode", "secure", "tfa", "verify"),
	ID:      length(0, 32, named("pve-realm")),
	Base: schema.Keys{
		"acr-values":        matches(`^[^\x00-\x1F\x7F <>#"]*$`).Help("Authentication context classes (acr_values) to request from the OpenID provider."),
		"audiences":         matches(`^[^\x00-\x1F\x7F <>#"]*$`).Help("Audiences that an OpenID ID token may have besides the client ID."),
		"autocreate":        boolean().Help("Create unknown users at their first OpenID login."),
		"base_dn":           text(256).Help("LDAP base DN below which users are searched."),
		"bind_dn":           text(256).Help("LDAP account for searches, if the server does not allow anonymous ones."),
		"capath":            text().Help("File or directory with the CA certificates for verify. The default is the system's CAs."),
		"case-sensitive":    boolean().Else(1).Help("Treat user names as case-sensitive."),
		"cert":              text().Help("File with the TLS client certificate for the LDAP server."),
		"certkey":           text().Help("File with the private key of the TLS client certificate."),
		"client-id":         text(256).Help("This cluster's client ID at the OpenID provider."),
		"client-key":        text(256).Secret().Help("This cluster's client secret at the OpenID provider."),
		"comment":           text(4096).Help("Description of the realm, which the login page shows."),
		"default":           boolean().Help("Preselect this realm on the login page."),
		"domain":            length(0, 256, matches(`\S+`)).Help("Name of the Active Directory domain."),
		"filter":            text(2048).Help("LDAP filter that selects the users to synchronize."),
		"group_classes":     named("ldap-simple-attr-list").Help("Synchronize only groups with one of these LDAP object classes."),
		"group_dn":          text(256).Help("LDAP base DN below which groups are searched; the default is base_dn."),
		"group_filter":      text(2048).Help("LDAP filter that selects the groups to synchronize."),
		"group_name_attr":   length(0, 256, named("ldap-simple-attr")).Help("LDAP attribute with a group's name; the default is the first part of its DN."),
		"groups-autocreate": boolean().Help("Create the missing groups that the OpenID groups claim names."),
		"groups-claim":      length(0, 256, matches(`[A-Za-z0-9\.\-_]+`)).Help("OpenID claim that lists the user's groups."),
		"groups-overwrite":  boolean().Help("At each login, remove the user from all groups that the groups claim does not list."),
		"issuer-url":        text(256).Help("Issuer URL of the OpenID provider. It must match exactly, including a trailing slash."),
		"mode":              oneOf("ldap ldaps ldap+starttls").Help("Protocol for the LDAP server; the default is ldap+starttls, or ldaps on port 636. ldap is not encrypted."),
		"password":          text().Secret().Help("Password of bind_dn. It is stored in priv/realm."),
		"port":              integer(1, 65535).Help("Port of the LDAP server; the default is 389, or 636 for ldaps."),
		"prompt":            matches(`(?:none|login|consent|select_account|\S+)`).Help("Whether the OpenID provider asks the user to log in or consent again (its parameter prompt)."),
		"query-userinfo":    boolean().Else(1).Help("Query the OpenID provider's userinfo endpoint for claims."),
		"scopes":            text().Help("OpenID scopes to request besides openid; the default is email profile."),
		"secure":            boolean().Help("Use LDAPS; an older form of mode ldaps."),
		"server1":           length(0, 256, named("address")).Help("Host name or IP address of the LDAP server."),
		"server2":           length(0, 256, named("address")).Help("Fallback LDAP server, used if server1 does not respond."),
		"sslversion":        oneOf("tlsv1 tlsv1_1 tlsv1_2 tlsv1_3").Help("The only TLS version to use with the LDAP server."),
		"sync-defaults-options": properties(schema.Keys{
			"enable-new":      boolean().Help("Create newly synchronized users enabled; the default is 1."),
			"full":            boolean().Help("Has no effect; use remove-vanished."),
			"purge":           boolean().Help("Has no effect; use remove-vanished."),
			"remove-vanished": matches("(?:(?:(?:acl|properties|entry);)*(?:acl|properties|entry))|none").Help("What to remove for users and groups that have left the directory: acl, entry and properties, separated by semicolons. The default is none."),
			"scope":           oneOf("users groups both").Help("Whether to synchronize users, groups or both."),
		}).Help("Default options for synchronizing this realm."),
		"sync_attributes": matches(`\w+=[^,]+(,\s*\w+=[^,]+)*`).Help("LDAP attributes for user properties, such as email=mail,firstname=givenName."),
		"tfa": length(0, 128, properties(schema.Keys{
			"digits": integer(6, 8).Help("Number of digits of the TOTP keys that are stored in user.cfg."),
			"id":     text().Help("Client ID for the Yubico API."),
			"key":    text().Secret().Help("Secret key for the Yubico API."),
			"step":   integer(10).Help("Time step of the TOTP keys that are stored in user.cfg, in seconds."),
			"type":   required(oneOf("yubico oath")).Help("The required second factor: oath (TOTP) or yubico."),
			"url":    text().Help("URL of the Yubico validation server."),
		})).Help("Require a second factor from all users of the realm."),
		"user_attr":      length(0, 256, matches(`\S{2,}`)).Help("LDAP attribute with the login name, such as uid."),
		"user_classes":   named("ldap-simple-attr-list").Help("Synchronize only users with one of these LDAP object classes."),
		"username-claim": text().Help("OpenID claim to use as the user name; the default is sub. It cannot be changed later."),
		"verify":         boolean().Else(1).Help("Verify the LDAP server's TLS certificate; the default is 1."),
	},
	Types: kinds(map[string]string{
		"ad":     "base_dn? bind_dn? capath? case-sensitive? cert? certkey? comment? default? domain filter? group_classes? group_dn? group_filter? group_name_attr? mode? password? port? secure? server1 server2? sslversion? sync-defaults-options? sync_attributes? tfa? user_attr? user_classes? verify?",
		"ldap":   "base_dn bind_dn? capath? case-sensitive? cert? certkey? comment? default? filter? group_classes? group_dn? group_filter? group_name_attr? mode? password? port? secure? server1 server2? sslversion? sync-defaults-options? sync_attributes? tfa? user_attr user_classes? verify?",
		"openid": "acr-values? audiences? autocreate? client-id client-key? comment? default? groups-autocreate? groups-claim? groups-overwrite? issuer-url prompt? query-userinfo? scopes? username-claim?!",
		"pam":    "comment? default? tfa?",
		"pve":    "comment? default? tfa?",
	}),
}

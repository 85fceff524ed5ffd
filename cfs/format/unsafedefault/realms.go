package unsafedefault

import (
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/realmtls"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

var unverifiedRealms = Default{
	Kind: inherited.UnverifiedRealm, Find: findUnverifiedRealms,
	Summary: "LDAP and Active Directory realms send passwords unencrypted, or to a server whose certificate is not verified",
}

// findUnverifiedRealms returns the realms that do not state their mode, or use TLS and do not state verify.
func findUnverifiedRealms(v *view.View) (places []Place, err error) {
	content, err := v.Text(kept.RealmFile)
	if err != nil {
		return nil, err
	}
	for _, s := range section.Parse(definitions.Realms, kept.RealmFile, content, true).Sections {
		values := map[string]string{}
		for key, parts := range s.Values {
			values[key] = strings.Join(parts, "")
		}
		if options := realmtls.MissingOptions(s.Type, values); options != "" {
			remedy := "pveum realm modify " + s.ID + " " + options + " --check-connection 1"
			places = append(places, Place{Object: s.ID, File: kept.RealmFile, Remedy: remedy})
		}
	}
	return places, nil
}

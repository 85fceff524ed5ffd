package unsafedefault

import (
	"fmt"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// haRulesDisabledByZero needs no record, because a save cannot add such a line.
var haRulesDisabledByZero = Default{
	Kind: inherited.HARuleDisableZero, Find: findRulesDisabledByZero, Always: true,
	Summary: "HA rules with the line 'disable 0' are disabled",
}

func findRulesDisabledByZero(v *view.View) (places []Place, err error) {
	content, err := v.Text(resources.RulesFile)
	for _, s := range section.ParseDocument(content, "").Sections {
		if _, found := rules.FalseDisable(s); found {
			places = append(places, Place{Object: s.ID, File: resources.RulesFile,
				Remedy: fmt.Sprintf("ha-manager rules set %s %s --delete disable (or --disable 1 to keep it disabled)", s.Type, s.ID)})
		}
	}
	return places, err
}

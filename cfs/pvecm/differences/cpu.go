package differences

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

const customModelsFile = "virtual-guest/cpu-models.conf"

// newCPUModels are those that Proxmox VE 9.2 offers and QEMU 10.0 lacks, by the version of QEMU with which they came.
var newCPUModels = map[string]string{
	"10.1": "EPYC-v5 EPYC-Rome-v5 EPYC-Milan-v3 EPYC-Genoa-v2 EPYC-Turin GraniteRapids-v3 SapphireRapids-v4 SierraForest-v3",
	"11.0": "ClearwaterForest-v2 ClearwaterForest-v3 DiamondRapids GraniteRapids-v4 GraniteRapids-v5 SapphireRapids-v5 SapphireRapids-v6 SierraForest-v4 SierraForest-v5",
}

// missingCPUModel says that a version of QEMU lacks a model, or returns "".
func missingCPUModel(model, qemu string) string {
	for since, models := range newCPUModels {
		if isNewer(since, qemu) && slices.Contains(strings.Fields(models), model) {
			return fmt.Sprintf("QEMU %s lacks the model %s, so a VM with it cannot start; choose an older one", qemu, model)
		}
	}
	return ""
}

func ofCustomModels(content, qemu string) (all []text.Error) {
	for _, s := range section.ParseDocument(content, "").Sections {
		model, _ := s.Get("reported-model")
		if problem := missingCPUModel(model, qemu); problem != "" {
			all = append(all, text.Error{File: customModelsFile, Line: s.Line, Key: s.ID, Message: problem})
		}
	}
	return all
}

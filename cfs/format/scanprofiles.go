package format

import (
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

var profileKinds = map[layout.Kind]Kind{layout.QEMU: VMProfile, layout.LXC: ContainerProfile}

func newProfilesReader(path string) reader {
	check := func(content string) (refused, _ []text.Error) { return guest.CheckProfiles(content), nil }
	return &whole{file: path, check: check, early: true}
}

func (s *scanner) profiles() {
	s.sections(guest.ProfileSections, "", guestKeys)
	for _, sec := range section.ParseDocument(s.content, "").Sections {
		for kind, name := range guest.ProfileTypes {
			if sec.Type == name {
				s.at.Owner = sec.ID
				s.line(sec.Line, sec.Type)
				s.define(profileKinds[kind], sec.ID)
			}
		}
	}
}

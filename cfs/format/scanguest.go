package format

import (
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func (s *scanner) guest() {
	g, _ := layout.GuestOf(s.at.File)
	s.define(Guest, s.path.vmid)
	s.onNode()
	for _, setting := range guest.Settings(g.Kind, s.lines) {
		s.at.Owner = setting.Snapshot
		value := s.value(setting.Line, setting.Key, setting.Value)
		name := strings.TrimRight(setting.Key, "0123456789")
		highest := Required
		if setting.Snapshot != "" { // the guest starts without it
			highest = Optional
		}
		switch {
		case name == "unused":
			s.volume(value, Optional)
		case guest.IsVolume(g.Kind, setting.Key):
			s.volume(value, highest)
		case name == "net" && setting.Current:
			s.mac(value)
		case name == "smbios" && setting.Current:
			if uuid, ok := value.option("uuid", false); ok {
				s.define(UUID, strings.ToLower(uuid.text))
			}
		}
		for _, k := range guestKeys {
			if k.name == name {
				k.need = min(k.need, highest)
				s.setting(k, value, removal{})
			}
		}
	}
}

// volume notes the storage and the volume of a drive or mount point.
func (s *scanner) volume(value span, need Need) {
	id, ok := value.option("file", true)
	if !ok {
		id, _ = value.option("volume", false)
	}
	storage, name, _ := id.cut(":")
	if name.text == "" || strings.HasPrefix(id.text, "/") {
		return
	}
	if media, _ := value.option("media", false); media.text == "cdrom" {
		need = min(need, Needed)
	}
	s.refer(Storage, storage, Warn, need, removal{})
	if _, _, isNew := guest.NewVolume(id.text); !isNew {
		s.refer(Volume, id, Warn, Unchecked, removal{})
	}
}

// mac notes the address of a network device, which is the value of its model, of macaddr or of hwaddr.
func (s *scanner) mac(value span) {
	for _, field := range value.fields(",") {
		name, address, _ := field.cut("=")
		if len(address.text) == len("00:00:00:00:00:00") && strings.Count(address.text, ":") == 5 && !strings.HasSuffix(name.text, "6") {
			s.define(MAC, strings.ToUpper(address.text))
		}
	}
}

// Package firmware selects the UEFI firmware build for a guest from those that Debian or Proxmox VE
// ships, and creates its variable store. A store that a guest has written to keeps its variables, also
// when it is converted from the 2 MB layout.
package firmware

import (
	"errors"
	"path/filepath"
	"slices"
)

// Where Debian installs the builds for x86, and Proxmox VE all of its own.
const (
	Dir        = "/usr/share/OVMF"
	ProxmoxDir = "/usr/share/pve-edk2-firmware"
)

// A Set is the firmware that a node has.
type Set struct {
	Dir   string   // with the OVMF_*.fd files
	Files []string // relative to Dir; Debian has some in the directories beside it
}

// Installed returns the firmware in a directory. For "" that is Proxmox VE's if it is installed, so
// that the VMs of a node that was converted keep their firmware, and otherwise Debian's.
func Installed(dir string) Set {
	if dir == "" {
		return preferred(Installed(ProxmoxDir), Dir)
	}
	s := Set{Dir: dir}
	for _, folder := range []string{".", "../ovmf", "../AAVMF"} {
		paths, _ := filepath.Glob(filepath.Join(dir, folder, "*.fd")) // the pattern is well formed
		for _, path := range paths {
			s.Files = append(s.Files, filepath.Join(folder, filepath.Base(path)))
		}
	}
	return s
}

// preferred returns a set if it has the usual build, and otherwise the one in another directory.
func preferred(s Set, otherDir string) Set {
	if s.has("OVMF_CODE_4M.fd") {
		return s
	}
	return Installed(otherDir)
}

func (s Set) has(name string) bool { return slices.Contains(s.Files, name) }

// first returns the path of the first of some files that is installed, or else that of the last.
func (s Set) first(names ...string) string {
	if i := slices.IndexFunc(names, s.has); i >= 0 {
		return filepath.Join(s.Dir, names[i])
	}
	return filepath.Join(s.Dir, names[len(names)-1])
}

// OnlyLarge reports whether there are builds of 4 MB and none of 2 MB, as from Debian 13 on.
func (s Set) OnlyLarge() bool { return s.has("OVMF_CODE_4M.fd") && !s.has("OVMF_CODE.fd") }

// BootsFrom reports whether the builds for x86 have a driver for a value of scsihw.
func (s Set) BootsFrom(scsihw string) bool {
	if scsihw == "pvscsi" {
		return filepath.Base(s.Dir) == filepath.Base(ProxmoxDir)
	}
	return scsihw == "virtio-scsi-pci" || scsihw == "virtio-scsi-single"
}

// Sizes of the stores for the variables of UEFI; a raw image may be larger,
// which flash must not be.
const (
	small = 128 << 10
	large = 528 << 10
	arm   = 64 << 20
)

// smallCode is the size in bytes of the code in the builds of 2 MB.
const smallCode = 2<<20 - small

// ForSavedState returns the build for a guest with variables of 2 MB that resumes on a node without
// such firmware. A saved state contains both flash chips, so only their sizes have to be right.
func (s Set) ForSavedState() Build {
	return Build{Code: s.first("OVMF_CODE_4M.fd"), CodeSize: smallCode, Size: small}
}

// A Guest is what the choice depends on.
type Guest struct {
	ARM, Q35     bool
	Large        bool   // efitype=4m
	Keys         bool   // Microsoft's are enrolled, so that Secure Boot is on
	Confidential string // how its memory is encrypted: std, es, snp, tdx or not
}

// A Build is UEFI's code with the template of its variables, or a file that has
// both and is read only.
type Build struct {
	Code, Vars string
	Size       int // of the variables, in bytes
	CodeSize   int // of the part of Code that is used, in bytes; 0 for all
	Whole      string
}

// Choose returns the build for a guest. The one with Secure Boot relies on SMM, which only q35 has;
// a guest whose memory is encrypted needs its own.
func (s Set) Choose(g Guest) (Build, error) {
	switch {
	case g.ARM:
		return s.chooseARM(g.Keys), nil
	case g.Confidential == "snp":
		return s.whole("SEV-SNP", "ovmf-amdsev", "OVMF_SEV_4M.fd", "../ovmf/OVMF.amdsev.fd")
	case g.Confidential == "tdx":
		return s.whole("TDX", "ovmf-inteltdx", "OVMF_TDX_4M.ms.fd", "OVMF_TDX_4M.fd", "../ovmf/OVMF.inteltdx.fd", "../ovmf/OVMF.inteltdx.ms.fd")
	case g.Confidential != "":
		return Build{Code: s.first("OVMF_SEV_CODE_4M.fd", "OVMF_CODE_4M.fd"), Vars: s.first("OVMF_SEV_VARS_4M.fd", "OVMF_VARS_4M.fd"), Size: large}, nil
	case !g.Large:
		return Build{Code: s.first("OVMF_CODE.fd"), Vars: s.first("OVMF_VARS.fd"), Size: small}, nil
	}
	b := Build{Code: s.first("OVMF_CODE_4M.fd"), Vars: s.first("OVMF_VARS_4M.fd"), Size: large}
	if g.Q35 { // also without keys: the guest may enroll its own, and Windows 11 needs the capability
		b.Code = s.first("OVMF_CODE_4M.secboot.fd")
	}
	if g.Keys {
		b.Vars = s.first("OVMF_VARS_4M.ms.fd")
	}
	return b, nil
}

func (s Set) chooseARM(withKeys bool) Build {
	folder := "../AAVMF/"
	if s.has("AAVMF_CODE.fd") {
		folder = ""
	}
	if withKeys {
		return Build{Code: s.first(folder+"AAVMF_CODE.secboot.fd", folder+"AAVMF_CODE.fd"), Vars: s.first(folder + "AAVMF_VARS.ms.fd"), Size: arm}
	}
	return Build{Code: s.first(folder + "AAVMF_CODE.fd"), Vars: s.first(folder + "AAVMF_VARS.fd"), Size: arm}
}

// whole returns the first installed build of those for one kind of memory encryption.
func (s Set) whole(encryption, debianPackage string, names ...string) (Build, error) {
	if !slices.ContainsFunc(names, s.has) {
		return Build{}, errors.New("this node has no UEFI firmware for " + encryption + ", which Debian 12 and 13 lack: " +
			"install Proxmox VE's pve-edk2-firmware, or " + debianPackage + " of a newer Debian")
	}
	return Build{Whole: s.first(names...)}, nil
}

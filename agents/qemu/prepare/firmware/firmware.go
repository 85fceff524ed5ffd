// Package firmware selects the UEFI firmware build for a guest from those that Debian ships, and
// creates its variable store. A store that a guest has written to keeps its variables, also when it
// is converted from the 2 MB layout.
package firmware

import (
	"os"
	"path/filepath"
)

// Dir is where Debian installs the builds for x86.
const Dir = "/usr/share/OVMF"

// OnlyLarge reports whether a directory has the builds of 4 MB and none of 2 MB, as
// from Debian 13 on.
func OnlyLarge(dir string) bool {
	_, small := os.Stat(filepath.Join(dir, "OVMF_CODE.fd"))
	_, large := os.Stat(filepath.Join(dir, "OVMF_CODE_4M.fd"))
	return os.IsNotExist(small) && large == nil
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
func ForSavedState(dir string) Build {
	return Build{Code: filepath.Join(dir, "OVMF_CODE_4M.fd"), CodeSize: smallCode, Size: small}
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

// either returns the better file, such as that of Proxmox VE's firmware, where it is installed, or
// else the one that every release of Debian has.
func either(better, usual string) string {
	if _, err := os.Stat(better); err == nil {
		return better
	}
	return usual
}

// Choose returns the build for a guest, in the directory of OVMF or the one
// beside it. The one with Secure Boot relies on SMM, which only q35 has; a
// guest whose memory is encrypted needs its own.
func Choose(dir string, g Guest) Build {
	at := func(name string) string { return filepath.Join(dir, name) }
	switch {
	case g.ARM:
		aavmf := filepath.Join(filepath.Dir(dir), "AAVMF")
		vars := map[bool]string{true: "AAVMF_VARS.ms.fd", false: "AAVMF_VARS.fd"}[g.Keys]
		code := filepath.Join(aavmf, "AAVMF_CODE.fd")
		if g.Keys {
			code = either(filepath.Join(aavmf, "AAVMF_CODE.secboot.fd"), code)
		}
		return Build{Code: code, Vars: filepath.Join(aavmf, vars), Size: arm}
	case g.Confidential == "snp":
		return Build{Whole: either(at("OVMF_SEV_4M.fd"), at("../ovmf/OVMF.amdsev.fd"))}
	case g.Confidential == "tdx":
		return Build{Whole: either(at("OVMF_TDX_4M.fd"), at("../ovmf/OVMF.inteltdx.fd"))}
	case g.Confidential != "":
		return Build{Code: either(at("OVMF_SEV_CODE_4M.fd"), at("OVMF_CODE_4M.fd")),
			Vars: either(at("OVMF_SEV_VARS_4M.fd"), at("OVMF_VARS_4M.fd")), Size: large}
	case !g.Large:
		return Build{Code: at("OVMF_CODE.fd"), Vars: at("OVMF_VARS.fd"), Size: small}
	}
	b := Build{Code: at("OVMF_CODE_4M.fd"), Vars: at("OVMF_VARS_4M.fd"), Size: large}
	if g.Q35 { // also without keys: the guest may enroll its own, and Windows 11 needs the capability
		b.Code = at("OVMF_CODE_4M.secboot.fd")
	}
	if g.Keys {
		b.Vars = at("OVMF_VARS_4M.ms.fd")
	}
	return b
}

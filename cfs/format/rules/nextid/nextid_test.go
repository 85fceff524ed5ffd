package nextid

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/format/datacenter"
)

func TestNextSkipsTakenAndUsedVMIDs(t *testing.T) {
	for option, want := range map[string]string{
		"unique=1":                           "106 <nil>",
		"unique=1,lower=200":                 "200 <nil>",
		"unique=1,upper=106":                 "0 unable to get any free VMID in range [100, 106]",
		"unique=1,lower=300,upper=999999999": "0 unable to get any free VMID in range [300, 999999999]",
	} {
		r := RulesOf(datacenter.Parse("next-id: " + option + "\n"))
		r.Used = ParseUsed("103-105\n300-4294967295\nnonsense\n100-101\n")
		if got := fmt.Sprintln(r.Next(func(vmid uint32) bool { return vmid == 102 })); got != want+"\n" {
			t.Errorf("%s: got %s, want %s", option, got, want)
		}
	}
}

func TestCheckRefusesOnlyIfEnforced(t *testing.T) {
	r := Rules{Lower: 200, Upper: 300, Used: ParseUsed("250\n")}
	for vmid, want := range map[uint32]string{199: "below the lower", 200: "<nil>", 250: "used before", 299: "<nil>", 300: "not below the upper"} {
		r.Enforce = false
		if err := r.Check(vmid); err != nil {
			t.Errorf("%d was refused without enforce: %v", vmid, err)
		}
		r.Enforce = true
		if got := fmt.Sprint(r.Check(vmid)); !strings.Contains(got, want) {
			t.Errorf("%d: got %s, want %s", vmid, got, want)
		}
	}
}

func TestWithUsedJoinsRanges(t *testing.T) {
	for content, want := range map[string]string{
		"":                 "101\n",
		"102-110\n100\n":   "100-110\n",
		"200\n50-60\n55\n": "50-60\n101\n200\n",
		"100-105\n\n":      "100-105\n\n",
	} {
		if got := WithUsed(content, 101); got != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}

func TestAFullListForgetsNoVMID(t *testing.T) {
	var listed []uint32
	var content strings.Builder
	for vmid := uint32(100_000_000); content.Len() < maxUsedSize; vmid += uint32(2 + 998*(len(listed)%2)) {
		listed = append(listed, vmid)
		fmt.Fprintln(&content, vmid)
	}
	got := WithUsed(content.String(), 100)
	used := ParseUsed(got)
	if len(got) > maxUsedSize || used.Has(101) {
		t.Errorf("the list has %d bytes, and VMID 101: %v; want at most %d, and the largest gap open", len(got), used.Has(101), maxUsedSize)
	}
	for _, vmid := range append(listed, 100) {
		if !used.Has(vmid) {
			t.Fatalf("VMID %d was forgotten", vmid)
		}
	}
}

func TestCheckUsedNamesEachBadLine(t *testing.T) {
	refused, _ := CheckUsed("100\n\n105-101\r\n200-300\r\nvm 7\n1-\n")
	var lines []int
	for _, r := range refused {
		lines = append(lines, r.Line)
	}
	if got := fmt.Sprint(lines); got != "[3 5 6]" {
		t.Errorf("refused the lines %s, want [3 5 6]", got)
	}
}

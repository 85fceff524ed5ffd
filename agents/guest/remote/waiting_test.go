package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestAVMWithAnUnknownSettingDoesNotArriveLive(t *testing.T) {
	s := newSession(t)
	_, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: "memory: 64\nwarpdrive0: 1\n"})
	must(t, err)
	if _, err := s.answer(t.Context(), command{Cmd: cmdStart, Start: &startParams{}}); !strings.Contains(fmt.Sprint(err), "'warpdrive0'") {
		t.Errorf("got %v, want a refusal that names the setting", err)
	}
}

// exitedQEMU could not load the state.
type exitedQEMU struct{ Live }

func (exitedQEMU) Loaded(context.Context, job.Job) error { return errors.New("it has exited") }

// With --delete, Proxmox VE destroys its VM as soon as unlock has succeeded.
func TestAVMWhoseStateIsLostIsNotUnlocked(t *testing.T) {
	s := newSession(t)
	s.verbs.Live, s.config, s.Params[keyStarted] = exitedQEMU{}, guest.New(layout.QEMU, 500), "1"
	if _, err := s.answer(t.Context(), command{Cmd: cmdUnlock}); err == nil || s.arrived {
		t.Errorf("unlock: %v; arrived: %v", err, s.arrived)
	}
}

// almighty has every privilege.
type almighty struct{ sender }

func (almighty) Check(method.Caller, string, ...string) error { return nil }

func TestAZFSStreamNeedsSysModify(t *testing.T) {
	s := newSession(t)
	if forms, err := s.trustedForms([]string{"zfs"}); !strings.Contains(fmt.Sprint(err), "needs Sys.Modify") {
		t.Errorf("without the privilege: %q, %v", forms, err)
	}
	s.verbs.As = func(string) (*method.Call, error) { return &method.Call{Rights: almighty{}}, nil }
	for offered, want := range map[string]string{"zfs": "zfs", "zfs,raw+size": "raw+size"} {
		if forms, err := s.trustedForms(strings.Split(offered, ",")); strings.Join(forms, ",") != want || err != nil {
			t.Errorf("%s: got %q, %v, want %s", offered, forms, err, want)
		}
	}
}

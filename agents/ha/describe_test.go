package ha

import (
	"strings"
	"testing"
	"time"
)

func TestDescribeService(t *testing.T) {
	lrms := map[string]LRMStatus{"rebooted": {State: LRMWait, Mode: ModeActive}}
	for _, c := range []struct {
		service *Service
		request Request
		want    string
	}{
		{nil, WantStarted, "queued"},
		{&Service{State: Started, Running: true}, WantStarted, "started"},
		{&Service{State: Started, Running: true, Node: "rebooted"}, WantStarted, "starting"},
		{&Service{State: Started}, WantStarted, "starting"},
		{&Service{State: Stopped}, WantStarted, "starting"},
		{&Service{State: Started, Running: true}, WantDisabled, "stopping"},
		{&Service{State: Stopped}, WantDisabled, "disabled"},
		{&Service{State: Stopped}, WantStopped, "stopped"},
		{&Service{State: Recovery}, WantStarted, "recovery"},
	} {
		m := ManagerStatus{Services: map[string]*Service{"vm:100": c.service}}
		if _, got := m.DescribeService("vm:100", Resource{Request: c.request}, lrms); got != c.want {
			t.Errorf("%+v that is to be %s: got %s, want %s", c.service, c.request, got, c.want)
		}
	}
}

func TestAMasterThatWasStoppedIsNotCalledDead(t *testing.T) {
	now := time.Unix(1800000000, 0).UTC()
	status := ManagerStatus{Timestamp: now.Add(-time.Hour).Unix()}
	if got, want := status.DescribeMaster(LRMStatus{IsCRMStopped: true, Timestamp: now.Unix()}, now, false), "stopped, "+now.Format(time.ANSIC); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnOfflineMasterIsDoubtedSooner(t *testing.T) {
	now := time.Unix(1800000000, 0).UTC()
	status := ManagerStatus{Master: "n1", Timestamp: now.Unix() - 40}
	for isOffline, want := range map[bool]string{false: "active, armed", true: "old timestamp - dead?, standby"} {
		master, _, _ := strings.Cut(status.DescribeMaster(LRMStatus{}, now, isOffline), ",")
		if fencing, _ := status.DescribeFencing(LRMStatus{}, now, isOffline); master+", "+fencing != want {
			t.Errorf("offline is %t: got %s, %s; want %s", isOffline, master, fencing, want)
		}
	}
}

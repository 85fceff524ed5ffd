package remote

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
)

// TestNumbersAsPerlWritesThem: what was a text once is written as one.
func TestNumbersAsPerlWritesThem(t *testing.T) {
	for text, want := range map[string]number{`2`: 2, `"2"`: 2, `null`: 0, `""`: 0, `true`: 1, `1024.5`: 1024} {
		var r reply
		if err := json.Unmarshal([]byte(`{"api":`+text+`}`), &r); err != nil || r.API != want {
			t.Errorf("%s: %d, %v", text, r.API, err)
		}
	}
	if json.Unmarshal([]byte(`{"api":"two"}`), &reply{}) == nil {
		t.Error("a word was taken for a number")
	}
}

// TestDrivesOfProxmoxVE reads one as its nodes send it.
func TestDrivesOfProxmoxVE(t *testing.T) {
	for text, want := range map[string]string{
		`{"interface":"scsi","index":1,"size":34359738368,"discard":"on","file":"x:y","format":"raw"}`: "scsi1: none,discard=on,size=32G 34359738368",
		`{"interface":"efidisk","index":"0","size":"528K","efitype":"4m"}`:                             "efidisk0: none,efitype=4m,size=528K 540672",
		`{"interface":"net","index":0,"size":1}`:                                                       "'net0' is not a valid drive key",
		`{"interface":"scsi","index":0}`:                                                               "'' is not a valid size",
		`{"interface":"scsi","index":0,"size":1048576,"nonsense":1}`:                                   "nonsense",
	} {
		var options map[string]any
		if err := json.Unmarshal([]byte(text), &options); err != nil {
			t.Fatal(err)
		}
		got := ""
		if v, bytes, err := readDrive(options); err != nil {
			got = err.Error()
		} else {
			got = fmt.Sprintf("%s: %s %d", v.Key, v, bytes)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// TestAskerNoticesTheEnd: also while nothing is asked.
func TestAskerNoticesTheEnd(t *testing.T) {
	here, there := net.Pipe()
	a := newAsker(here)
	go func() {
		commands := newLine(there)
		for {
			var c command
			if commands.read(&c) != nil {
				return
			}
			answer := reply{Success: c.Cmd != cmdStop, Message: "no\n"}
			if err := commands.write(answer); err != nil {
				slog.Debug("gone", "err", err)
			}
		}
	}()
	if _, err := a.ask(t.Context(), command{Cmd: cmdVersion}); err != nil {
		t.Error(err)
	}
	if _, err := a.ask(t.Context(), command{Cmd: cmdStop}); err == nil || err.Error() != "stop: no" {
		t.Errorf("%v", err)
	}
	there.Close()
	<-a.gone
	if _, err := a.ask(t.Context(), command{Cmd: cmdVersion}); err == nil {
		t.Error("nobody answered")
	}
	a.close()
}

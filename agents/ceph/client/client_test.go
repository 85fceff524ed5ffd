package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain lets the test binary play pverados, for a client whose name is "client.fake".
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "client.fake" {
		playHelper(os.Args[2])
		return
	}
	os.Exit(m.Run())
}

func playHelper(conf string) {
	switch conf {
	case "no library":
		os.Exit(ExitNoLibrary)
	case "wrong key":
		os.Exit(ExitKeyRefused)
	case "no monitor":
		fmt.Fprint(os.Stderr, "noise\nconnection refused\n")
		os.Exit(ExitNoConnection)
	}
	for requests := json.NewDecoder(os.Stdin); ; {
		var r Request
		if requests.Decode(&r) != nil {
			return
		}
		response := Response{ID: r.ID, Output: []byte(r.Command)}
		switch {
		case strings.Contains(r.Command, "hang"):
			continue
		case strings.Contains(r.Command, "pid"):
			response.Output = fmt.Append(nil, os.Getpid())
		case strings.Contains(r.Command, "ok-to-stop"):
			response.Errno, response.Message = int(syscall.EBUSY), "unsafe"
		}
		_ = json.NewEncoder(os.Stdout).Encode(response)
	}
}

func newFake(t *testing.T, conf string) *Client {
	c := &Client{Name: "client.fake", Conf: conf, Program: os.Args[0]}
	t.Cleanup(c.Close)
	return c
}

func TestARefusalHasErrnoMessageAndOutput(t *testing.T) {
	output, err := newFake(t, "").Run(t.Context(), Command{Prefix: "osd ok-to-stop", Args: Args{"ids": []string{"1"}}, Timeout: time.Minute})
	const want = `{"format":"json","ids":["1"],"prefix":"osd ok-to-stop"}`
	if !errors.Is(err, syscall.EBUSY) || err.Error() != "ceph osd ok-to-stop: unsafe" || string(output) != want {
		t.Errorf("got %s, %v; want %s and EBUSY", output, err, want)
	}
}

func TestAHungCommandBlocksNoOtherAndItsHelperIsReplaced(t *testing.T) {
	c := newFake(t, "")
	pid := func() int {
		pid, err := Query[int](t.Context(), c, "pid", nil)
		if err != nil {
			t.Fatal(err)
		}
		return pid
	}
	first := pid()
	old := c.current
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := c.Run(ctx, Command{Prefix: "hang", Timeout: time.Hour})
		ended <- err
	}()
	if got := pid(); got != first {
		t.Errorf("answered by process %d, want %d", got, first)
	}
	if _, err := c.Run(t.Context(), Command{Prefix: "hang", Timeout: 200 * time.Millisecond}); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("got %v, want ErrNoAnswer", err)
	}
	if pid() == first {
		t.Error("the helper was not replaced after a timeout")
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	<-old.exited
}

func TestANewKeyGetsANewConnection(t *testing.T) {
	c := newFake(t, "")
	c.Keyring = t.TempDir() + "/keyring"
	pidWith := func(key string) int {
		if err := os.WriteFile(c.Keyring, []byte(key), 0o600); err != nil {
			t.Fatal(err)
		}
		pid, err := Query[int](t.Context(), c, "pid", nil)
		if err != nil {
			t.Fatal(err)
		}
		return pid
	}
	if first, same, next := pidWith("old"), pidWith("old"), pidWith("new"); same != first || next == first {
		t.Errorf("the helpers are %d, %d and %d; want a new one only for the new key", first, same, next)
	}
}

func TestAFailedStartIsExplained(t *testing.T) {
	for conf, want := range map[string]string{
		"no library": "ceph status: librados is not installed: run pveceph install",
		"wrong key":  "ceph status: " + ErrKeyRefused.Error(),
		"no monitor": "ceph status: no answer from Ceph: connection refused",
	} {
		if _, err := newFake(t, conf).Run(t.Context(), Command{Prefix: "status", Timeout: time.Minute}); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", conf, err, want)
		}
	}
}

func TestUnmarshalTakesABareInfinity(t *testing.T) {
	var got struct {
		Name   string
		Scores []float64
	}
	if err := Unmarshal([]byte(`{"name":"\"inf nan","scores":[inf,-nan,1.5]}`), &got); err != nil || fmt.Sprint(got) != `{"inf nan [0 0 1.5]}` {
		t.Errorf("got %v, %v; want the name unchanged and the scores 0, 0 and 1.5", got, err)
	}
}

package users

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/format/rights"
)

// reader reads what a judge is asked.
type reader struct{ *Authorizer }

func (r reader) Read(b []byte) (int, error) {
	n, ok := r.Authorizer.Read(nil, b)
	if !ok {
		return 0, io.EOF
	}
	return n, nil
}

// next returns the next question that asks something.
func next(t *testing.T, in *bufio.Reader) (q rights.Question) {
	t.Helper()
	for q.ID == 0 {
		line, err := in.ReadBytes('\n')
		if err != nil {
			t.Fatal(err)
		}
		if len(line) > 1 {
			if err := json.Unmarshal(line, &q); err != nil {
				t.Fatal(err)
			}
		}
	}
	return q
}

const table = `{"users":[{"names":{"7":"joe@pam"},"read":["a/f","priv/k"],"write":["a/f"]},{"names":{"0":"root@pam","8":"ann@pam"},"read":["a/f"]}]}` + "\n"

func TestAJudgeIsBelievedWhileItIsThere(t *testing.T) {
	var told []string
	u := New(func(paths []string) { told = append(told, paths...) })
	old, j := u.NewAuthorizer(), u.NewAuthorizer()
	for _, part := range []string{table[:20], table[20:]} {
		if err := j.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if err := old.Write([]byte(`{"users":[{"names":{"9":"x@pam"},"write":["a/f"]}]}` + "\n")); err != nil {
		t.Fatal(err)
	}
	old.Close()
	if got := string(u.Render()); got != "a joe@pam -w\na/f ann@pam r-\na/f joe@pam rw\n" {
		t.Errorf("known is\n%s", got)
	}
	if u.Bits("a/f") != Read|Write || u.Bits("a") != Write || u.Bits("priv/k") != 0 || u.May(8, "a/f") != Read || u.Name(7) != "joe@pam" || u.Name(0) != "" {
		t.Error("somebody may something else than was said")
	}
	if j.Close(); u.Bits("a/f") != 0 || u.May(7, "a/f") != 0 || len(told) != 4 {
		t.Errorf("without a judge somebody may something; told of %v", told)
	}
	if err := u.Ask(t.Context(), 7, rights.Question{Path: "a/f"}); !errors.Is(err, ErrDenied) {
		t.Errorf("without a judge: %v", err)
	}
	if j.Write([]byte("no JSON\n")) == nil {
		t.Error("anything is taken for an answer")
	}
}

// TestManyChangesAreToldOnce as the judge looks at everything then.
func TestManyChangesAreToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := New(func([]string) {})
		j, begun, told, b := u.NewAuthorizer(), time.Now(), 0, make([]byte, 100)
		go func() {
			for range 1000 {
				u.Changed()
				time.Sleep(time.Millisecond)
			}
		}()
		for time.Since(begun) < 3*time.Second {
			if n, _ := j.Read(nil, b); n > 1 {
				told++
			}
		}
		if told != 6 || j.stale {
			t.Errorf("told %d times", told)
		}
	})
}

func TestAQuestionHasAnAnswerOrIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := New(func([]string) {})
		j := u.NewAuthorizer()
		if err := j.Write([]byte(table)); err != nil {
			t.Fatal(err)
		}
		go func() {
			in := bufio.NewReader(reader{j})
			for range 2 {
				q := next(t, in)
				a := rights.Answer{ID: q.ID}
				if q.User != "joe@pam" || q.Old != nil || string(q.New) != "good" {
					a.Refused = "why not"
				}
				line, _ := json.Marshal(a)
				if err := j.Write(append(line, '\n')); err != nil {
					t.Error(err)
				}
			}
		}()
		if err := u.Ask(t.Context(), 7, rights.Question{Path: "a/f", New: []byte("good")}); err != nil {
			t.Error(err)
		}
		if err := u.Ask(t.Context(), 7, rights.Question{Path: "a/f", Old: []byte{}, New: []byte("good")}); !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), "why not") {
			t.Error(err)
		}
		if err := u.Ask(t.Context(), 7, rights.Question{Path: "a/f"}); !errors.Is(err, ErrDenied) { // nobody reads any more
			t.Error(err)
		}
	})
}

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestAnEarlierTreeEqualsACopyOfThen compares with cp, diff and grep.
func TestAnEarlierTreeEqualsACopyOfThen(t *testing.T) {
	n := newNode(t)
	n.start()
	script := `set -eu
		last() { sed 's/.*"last":\([0-9]*\).*/\1/' .at/range; }
		refused() { want=$1; shift; if said=$("$@" 2>&1); then echo "$* works"; exit 1; fi; case $said in *"$want"*) ;; *) echo "$*: $said"; exit 1;; esac; }
		mkdir -p priv nodes/n1/qemu-server nodes/n1/lxc nodes/n1/openvz empty gone
		echo needle > a; echo b > b; echo c > gone/c; echo stays > stays; : > nothing; echo secret > priv/key
		echo 'memory: 16' > qemu-server/100.conf
		then=$(last); time=$(date +%Y-%m-%dT%H:%M:%S); second=$(date +%s)
		mkdir "$COPY/then"; cp -a * "$COPY/then"
		until [ "$(date +%s)" -gt "$second" ]; do sleep 0.1; done
		echo changed > a; mv b stays; rm -r gone empty nothing; mkdir new; echo new > new/d; echo other > priv/key
		mkdir .tx/t; echo 'memory: 32' > .tx/t/nodes/n1/qemu-server/100.conf; mv .tx/t/a .tx/t/z; echo why > .tx/t/.message; mv .tx/t .tx/t.commit
		grep -q '"transaction":true,"message":"why' ".journal/$then-$(last)"
		batch=$(last); echo 'memory: 48' > qemu-server/100.conf
		test "$(cat ".at/$batch/qemu-server/100.conf" ".at/$batch/z" | xargs)" = 'memory: 32 changed'
		for moment in "$then" "$time" "@$second"; do diff -r "$COPY/then" ".at/$moment"; done
		test "$(cat ".at/$then/.index")" = "$then"
		test "$(grep -rl needle ".at/$then")" = ".at/$then/a"
		diff -r -x '.*' . ".at/$(last)"
		diff -r -x '.*' . .at/-0s
		refused 'No data available' ls .at/yesterday
		refused 'No data available' ls .at/2999-01-01
		refused 'No data available' ls .at/99999999
		refused 'No such file' ls .at/nonsense
		refused 'Permission denied' rm ".at/$then/a"
		refused 'Permission denied' mkdir ".at/$then/x"
		refused '' sh -c "echo x > .at/$then/a"
		refused '' sh -c "echo x >> .at/$then/a"
		web="setpriv --reuid 65534 --regid $(stat -c %g .) --clear-groups"
		test "$($web cat ".at/$then/a")" = needle
		refused 'Permission denied' $web cat ".at/$then/priv/key"
		refused 'Permission denied' $web cat ".journal/$then.0.after"
		refused 'Permission denied' setpriv --reuid 65534 --regid 65534 --clear-groups cat ".at/$then/a"
		echo "$then"`
	run := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-c", script)
		cmd.Dir, cmd.Env = n.dir, append(os.Environ(), "LC_ALL=C", "COPY="+n.db+".copy")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return strings.TrimSpace(string(out))
	}
	then := run(`mkdir "$COPY"; ` + script)
	n.cmd.Process.Kill()
	n.end()
	n.start()
	run(`diff -r "$COPY/then" .at/` + then)
}

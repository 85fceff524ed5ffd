package main

import (
	"os"
	"testing"

	"etcpve/cfs/pvecm/differences"
	"etcpve/fixtures/system"
)

func TestACopyOfTheTreeHasNoPowerFiles(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	n.start()
	n.script(`tar czf $SCRATCH/tree.tgz --exclude './.*' $(find . -maxdepth 1 -type l -printf '--exclude %p ') .; rsync -a --exclude '/.*' ./ $SCRATCH/copy/; index=$(last)
		for restore in 'tar xmzf $SCRATCH/tree.tgz' 'rsync -aO --delete --exclude "/.*" $SCRATCH/copy/ ./'; do
			echo running | tee power/100 > power/101; echo 'memory: 128' > qemu-server/101.conf
			eval "$restore"
			same "$restore: $(cat qemu-server/101.conf power/100 power/101 | xargs)" "$restore: memory: 16 running running"
		done
		same "$(ls power | xargs)" '100 101'
		ls .at/$index | grep -x power; same "$(cat .at/$index/power/100)" stopped
		mkdir .tx/a; ls .tx/a | grep -x power; echo paused > .tx/a/power/100; commit a`)
	files, err := differences.ReadFiles(os.DirFS(n.dir))
	if got := string(files["power/100"]); err != nil || got != "paused\n" {
		t.Errorf("a walk of the mount: got %q, %v, want the power file", got, err)
	}
}

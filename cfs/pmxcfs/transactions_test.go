package main

import (
	"os"
	"os/exec"
	"testing"
)

// shellPrelude gives the scripts their checks, and a tree with a storage, a user and two guests.
const shellPrelude = `set -Eeuo pipefail
	trap 'echo "line $LINENO: $BASH_COMMAND"; cat .tx/*/.errors 2>/dev/null' ERR
	same() { [ "$1" = "$2" ] || { printf 'got:\n%s\nwant:\n%s\n' "$1" "$2"; return 1; }; }
	refused() { local want=$1 said; shift; if said=$("$@" 2>&1); then echo "$* works"; return 1; fi; case $said in *"$want"*) ;; *) echo "$*: $said"; return 1;; esac; }
	equals() { diff -r -x '.*' -x power . $1 && diff -r power $1/power; }
	commit() { mv .tx/$1 .tx/$1.commit; }
	last() { sed 's/.*"last":\([0-9]*\).*/\1/' .at/range; }
	await() { for _ in $(seq 1200); do if "$@"; then return; fi; sleep 0.1; done; return 1; }
	if [ ! -e storage.cfg ]; then
		mkdir -p priv/lock power firewall nodes/n{1,2}/{qemu-server,lxc,openvz}
		printf 'dir: data\n\tpath /data\n\tcontent images\n' > storage.cfg
		printf 'user:alice@pve:1:0::::::\nacl:1:/vms/100:alice@pve:PVEVMUser:\n' > user.cfg
		echo 'alice:$5$salt$hash:' > priv/shadow.cfg
		printf 'cores: 1\nmemory: 16\nscsi0: data:100/vm-100-disk-0.raw\n' > qemu-server/100.conf
		printf 'memory: 16\n' > qemu-server/101.conf
		printf '[OPTIONS]\nenable: 1\n' > firewall/100.fw
		echo stopped > power/100
	fi
`

// script runs bash in the mount. $SCRATCH is a directory outside of it.
func (n *node) script(text string) {
	n.t.Helper()
	cmd := exec.Command("bash", "-c", shellPrelude+text)
	cmd.Dir, cmd.Env = n.dir, append(os.Environ(), "LC_ALL=C", "SCRATCH="+n.db+".scratch", "HOME="+n.db+".scratch")
	if err := os.MkdirAll(n.db+".scratch", 0o700); err != nil {
		n.t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
}

func (n *node) crashAndRestart() {
	n.cmd.Process.Kill()
	n.end()
	n.start()
}

var transactionScripts = map[string]string{
	"tools edit it, and it is one commit": `
		mkdir $SCRATCH/before; cp -a * power $SCRATCH/before; index=$(last)
		mkdir .tx/a; same "$(ls .tx)" a
		sed -i 's/memory: 16/memory: 32/' .tx/a/qemu-server/100.conf
		vim -u NONE -i NONE -es -c 'set backup' -c '%s/16/48/' -c wq .tx/a/qemu-server/101.conf
		echo 'cores: 2' >> .tx/a/qemu-server/101.conf
		mkdir -p $SCRATCH/src/{copied/deep,synced}; echo one > $SCRATCH/src/copied/deep/1; echo two > $SCRATCH/src/synced/2
		cp -a $SCRATCH/src/copied .tx/a/; rsync -a --delete $SCRATCH/src/synced .tx/a/; mv .tx/a/copied .tx/a/moved
		git init -q $SCRATCH/repo; echo three > $SCRATCH/repo/3; git -C $SCRATCH/repo add 3
		git -C $SCRATCH/repo -c user.name=test -c user.email=test@example.com commit -qm three
		git --git-dir $SCRATCH/repo/.git --work-tree .tx/a checkout -qf HEAD -- .
		rm .tx/a/firewall/100.fw
		equals $SCRATCH/before; same "$(last)" $index
		same "$(cat .tx/a/.changes)" "$(printf '%s\n' 'A 3' 'D firewall/100.fw' 'A moved/deep/1' 'M nodes/n1/qemu-server/100.conf' 'M nodes/n1/qemu-server/101.conf' 'A synced/2')"
		patch -s -p1 -d $SCRATCH/before < .tx/a/.diff; mkdir -p $SCRATCH/before/firewall
		same "$(cat .tx/a/.check)" ""
		same "$(cat .tx/a/.plan)" "unknown: pveagent is not running on this node"
		echo bob@pve > .tx/a/.author; echo 'more memory' > .tx/a/.message
		test ! -e 3; commit a
		equals $SCRATCH/before; same "$(last)" $((index + 1)); same "$(ls -A .tx)" ""; test ! -e .tx/a.commit
		equals .at/$(last); same "$(cat .at/$index/qemu-server/101.conf)" 'memory: 16'
		grep -q bob@pve <(timeout 60 head -1 .events.$index)`,

	"a conflict names its files and changes nothing": `
		mkdir .tx/a; echo old > gone; cat .tx/a/gone .tx/a/qemu-server/101.conf > /dev/null
		sed -i s/16/32/ .tx/a/qemu-server/100.conf; echo mine > .tx/a/new; echo mine > .tx/a/other
		sed -i s/16/64/ qemu-server/10{0,1}.conf; echo theirs > new; rm gone; touch storage.cfg
		echo 'memory: 32' > .tx/a/qemu-server/101.conf; echo mine > .tx/a/gone
		refused 'Resource temporarily unavailable' commit a
		same "$(cat .tx/a/.errors)" "gone: conflict: somebody else has removed this file meanwhile
new: conflict: somebody else has created this file meanwhile
nodes/n1/qemu-server/100.conf: conflict: somebody else has changed this file meanwhile
nodes/n1/qemu-server/101.conf: conflict: somebody else has changed this file meanwhile"
		test ! -e other; grep -q 'new: conflict' .rejected
		echo qemu-server/101.conf > .tx/a/.reset; cut -d: -f1 .tx/a/.check > $SCRATCH/others; cp $SCRATCH/others .tx/a/.reset
		sed -i 's/cores: 1/cores: 2/' .tx/a/qemu-server/100.conf; touch qemu-server/100.conf; commit a
		same "$(cat other new; head -2 qemu-server/100.conf)" "$(printf 'mine\ntheirs\ncores: 2\nmemory: 64')"`,

	"the rules of a single save hold": `
		echo 'protection: 1' >> qemu-server/101.conf; index=$(last)
		wrong() { mkdir .tx/w; (cd .tx/w; echo x > harmless; eval "$1"); grep -qF -- "$2" .tx/w/.check || { echo "$1"; cat .tx/w/.check; false; }
			refused 'Operation not permitted' commit w; same "$(cat .tx/w/.errors)" "$(cat .tx/w/.check)"; rmdir .tx/w; }
		wrong 'echo "cores: many" >> qemu-server/101.conf' 'nodes/n1/qemu-server/101.conf:3'
		wrong 'echo "scsi1: nowhere:8" >> qemu-server/100.conf' "100.conf:4: scsi1: storage 'nowhere' does not exist"
		mkdir .tx/w; rm .tx/w/storage.cfg; grep -q "100.conf:3: scsi0: storage 'data' is still in use" .tx/w/.warnings; rmdir .tx/w
		wrong 'echo "memory: 16" > nodes/n2/lxc/100.conf' 'VMID 100 is already used by nodes/n1/qemu-server/100.conf'
		wrong 'echo running > power/999' 'power/999: '
		wrong ': > qemu-server/100.conf' 'the guest has volumes'
		wrong 'rm qemu-server/101.conf' 'protection mode enabled'
		wrong 'echo soon > .confirm || true' '.confirm: expected a time'
		wrong 'echo a b > .author || true' '.author: expected one word'
		same "$(last)" $index
		mkdir .tx/a; refused 'not permitted' mkdir .tx/a/priv/lock/mine; refused '' mkdir .tx/a/.status .tx/a.b
		refused 'not permitted' mv .tx/a .tx/b; refused 'not permitted' mv .tx/a elsewhere; refused '' touch .committing/a/x
		echo 'scsi1: new:8' >> .tx/a/qemu-server/100.conf; printf '\ndir: new\n\tpath /new\n' >> .tx/a/storage.cfg
		grep -q /new .committing/a/storage.cfg; commit a`,

	"the trash and the keeper work in the same commit": `
		mkdir priv/inventory; echo '{"serial":1,"drives":{"scsi0":"data:100/vm-100-disk-0.raw"}}' > priv/inventory/100
		index=$(last); mkdir .tx/a; rm .tx/a/qemu-server/100.conf; commit a
		same "$(last)" $((index + 1)); test ! -e power/100; grep -q vm-100-disk-0 .trash/100/*.conf
		mkdir .tx/a; echo 'name: other' > .tx/a/nodes/n2/qemu-server/100.conf; echo 'user:bob@pve:1:0::::::' >> .tx/a/user.cfg; commit a
		same "$(last)" $((index + 2)); test ! -e firewall/100.fw; grep -q bob user.cfg; refused '' grep /vms/100 user.cfg
		grep -qx '{"created":[0-9]*,"format":2,"identity":{"guest":"[A-Z2-7]*"},"pci-layout":"proxmox","serial":[0-9]*}' priv/inventory/100
		mkdir .tx/a; sed -i /alice/d .tx/a/user.cfg; echo 'bob:$5$salt$other:' >> .tx/a/priv/shadow.cfg; commit a
		same "$(last)" $((index + 3)); same "$(cut -d: -f1 priv/shadow.cfg)" bob
		echo stopped > power/101; mkdir .tx/a; cp qemu-server/101.conf .tx/a/nodes/n2/qemu-server/; rm .tx/a/qemu-server/101.conf; commit a
		test -e nodes/n2/qemu-server/101.conf; test -e power/101; test ! -e .trash/101`,

	"the trash reads the newest record of volumes, although an older one was put back": `
		mkdir priv/inventory
		for id in 100 101; do
			echo '{"serial":2,"volumes":{"data:'$id/vm-$id'-disk-7.raw":{}}}' > priv/inventory/$id; echo '{"serial":1}' > priv/inventory/$id
		done
		rm qemu-server/100.conf; mkdir .tx/a; rm .tx/a/qemu-server/101.conf; commit a
		for id in 100 101; do
			echo 'lock: create' > qemu-server/$id.conf
			grep -q vm-$id-disk-7 .trash/$id/*.info; grep -q vm-$id-disk-7 .trash/$id/*.inventory
		done`,

	"secrets keep their permissions": `
		mkdir .tx/a; echo secret > .tx/a/priv/new; echo public > .tx/a/new; chmod 644 .tx/a/priv/new
		web="setpriv --reuid 65534 --regid $(stat -c %g .) --clear-groups"
		same "$($web cat .tx/a/new)" public
		for dir in .tx .committing; do for name in priv/new priv/shadow.cfg .diff .changes .plan .errors .message; do refused 'Permission denied' $web cat $dir/a/$name; done; done
		refused 'Permission denied' setpriv --reuid 65534 --regid 65534 --clear-groups cat .tx/a/new
		for try in 'mkdir .tx/b' 'rmdir .tx/a' 'mv .tx/a .tx/a.commit' 'touch .tx/a/x' 'tee .tx/a/.commit'; do refused 'Permission denied' $web $try < /dev/null; done
		commit a; same "$(stat -c %a priv/new)" 600`,

	"sizes are limited": `
		fill() { mkdir .tx/$1; for i in $(seq $2); do head -c 1M ${3:-/dev/zero} > .tx/$1/$1$i; done; }
		fill a 8; refused 'No space left' dd if=/dev/zero of=.tx/a/more bs=1 count=1; rm .tx/a/more
		refused 'File too large' truncate -s 2M .tx/a/a1
		fill b 8; fill c 8; fill d 8; mkdir .tx/e; refused 'No space left' dd if=/dev/zero of=.tx/e/x bs=1 count=1
		commit a; commit b; commit c; refused 'No space left' commit d; grep -q 'at most 30 MiB' .tx/d/.errors; test ! -e d1; rmdir .tx/d .tx/e
		fill r 3 /dev/urandom; grep -q 'split it' .tx/r/.check; refused 'File too large' commit r; test ! -e r1`,

	"a file that was cut off is not committed": `
		echo old > notes; mkdir .tx/a; refused 'File too large' sh -c 'head -c 2M /dev/zero > .tx/a/notes'
		refused 'File too large' commit a; grep -q '^notes: the file is incomplete' .tx/a/.errors; same "$(cat notes)" old
		echo new > .tx/a/notes; commit a; same "$(cat notes)" new
		mkdir .tx/t{1..256}; refused 'No space left' mkdir .tx/a; grep -q 'limit of 256 open transactions' .tx/.errors`,

	"an editor's backup of a policy check is not run": `
		mkdir -p priv/policy .tx/a; printf '#!/bin/sh\nexit 1\n' > priv/policy/never; echo new > .tx/a/notes; refused 'not permitted' commit a
		cp priv/policy/never priv/policy/never~; rm priv/policy/never; commit a`,

	"a method does not wait for the checks of another commit": `
		mkdir -p priv/policy .tx/a; echo new > .tx/a/notes
		printf '#!/bin/sh\nmkdir $PVE_BEFORE/.methods/m\n' > priv/policy/meanwhile; commit a
		echo destroy > .methods/m/.method; echo newer > .methods/m/notes; echo > .methods/m/.commit; same "$(cat notes)" newer`,

	"confirm or roll back": `
		mkdir priv/inventory; echo '{"serial":1,"identity":{"guest":"a"}}' > priv/inventory/101 # or the commit gives the guest an identity
		mkdir $SCRATCH/before; cp -a * power $SCRATCH/before
		change() { mkdir .tx/a; echo $1 > .tx/a/.confirm; mkdir .tx/a/dir; echo new > .tx/a/dir/new; rm .tx/a/qemu-server/100.conf
			mv .tx/a/qemu-server/101.conf .tx/a/nodes/n2/qemu-server; sed -i /alice/d .tx/a/user.cfg; commit a; }
		change 1; await test ! -e .tx/a.pending; await equals $SCRATCH/before; await grep -q 'not confirmed within 1s' .clusterlog
		change 1h; same "$(ls .tx)" a.pending; grep -qx 'A dir/new' .tx/a.pending; test ! -s priv/shadow.cfg
		mkdir .tx/b; echo 1h > .tx/b/.confirm; echo newer > .tx/b/dir/new; refused '' commit b; grep -q 'transaction a has changed' .tx/b/.errors; rmdir .tx/b
		mv .tx/a.pending .tx/a.rollback; equals $SCRATCH/before
		change 1h; mv .tx/a.pending .tx/a.confirm; same "$(ls .tx)" ""; same "$(cat dir/new)" new; refused '' mv .tx/a.pending .tx/a.rollback`,

	"a rollback leaves another guest with the VMID alone": `
		pending() { mkdir .tx/a; echo 1h > .tx/a/.confirm; eval "$1"; commit a; }
		replace() { rm qemu-server/$1.conf; echo 'lock: create' > qemu-server/$1.conf; printf 'memory: 32\nname: other\n' > qemu-server/$1.conf; echo running > power/$1; }
		create="echo 'name: first' > .tx/a/qemu-server/102.conf; echo running > .tx/a/power/102"
		pending "$create"; replace 102; mv .tx/a.pending .tx/a.rollback
		same "$(cat qemu-server/102.conf power/102 | xargs)" 'memory: 32 name: other running'; grep -q 'VMID 102 was given to another guest' .clusterlog
		pending 'sed -i s/16/32/ .tx/a/qemu-server/101.conf'; replace 101; mv .tx/a.pending .tx/a.rollback; grep -q 32 qemu-server/101.conf
		pending "${create//102/103}"; echo 'protection: 1' >> qemu-server/103.conf; mv .tx/a.pending .tx/a.rollback; test -e qemu-server/103.conf -a -e power/103
		pending 'sed -i s/16/32/ .tx/a/qemu-server/100.conf'; rm qemu-server/100.conf; mv .trash/100/*.conf qemu-server/100.conf
		mv .tx/a.pending .tx/a.rollback; grep -q 'memory: 16' qemu-server/100.conf
		pending 'sed -i /^acl/d .tx/a/user.cfg'; mv .tx/a.pending .tx/a.rollback; grep -q /vms/100 user.cfg
		pending 'sed -i /^acl/d .tx/a/user.cfg'; replace 100; mv .tx/a.pending .tx/a.rollback; refused '' grep /vms/100 user.cfg`,

	"a rollback returns the secrets of a user although others were added": `
		echo '{"users":{"alice@pve":{"totp":[{"id":"phone"}]}}}' > priv/tfa.cfg
		mkdir .tx/a; echo 1h > .tx/a/.confirm; sed -i /alice/d .tx/a/user.cfg; commit a; refused '' grep alice priv/shadow.cfg priv/tfa.cfg
		echo 'user:bob@pve:1:0::::::' >> user.cfg; echo 'bob:$5$salt$other:' >> priv/shadow.cfg
		mv .tx/a.pending .tx/a.rollback; grep -q bob user.cfg; grep -q /vms/100:alice user.cfg; grep -q phone priv/tfa.cfg
		same "$(sort priv/shadow.cfg | xargs)" 'alice:$5$salt$hash: bob:$5$salt$other:'`,

	"a rollback gives no right to a new user of the same name": `
		mkdir .tx/a; echo 1h > .tx/a/.confirm; sed -i /^acl/d .tx/a/user.cfg; commit a
		echo 'user:bob@pve:1:0::::::' > user.cfg; echo 'user:alice@pve:1:0:Other:::::' >> user.cfg
		mv .tx/a.pending .tx/a.rollback; refused '' grep /vms/100 user.cfg; await grep -q 'was given to another user' .clusterlog`,

	"a rollback keeps later changes": `
		seq 9 > notes; mkdir .tx/a; echo 1h > .tx/a/.confirm; sed -i 's/1/one/; s/5/five/' .tx/a/notes
		printf 'cores: 2\nmemory: 24\nnet0: virtio\nscsi0: data:100/vm-100-disk-0.raw,ssd=1\n' > .tx/a/qemu-server/100.conf; commit a
		sed -i 's/five/FIVE/; s/9/nine/' notes
		printf 'cores: 2\nmemory: 32\nnet0: virtio=BC:24:11:00:00:01\nscsi0: data:100/vm-100-disk-1.raw,ssd=1\n' > qemu-server/100.conf
		mv qemu-server/100.conf nodes/n2/qemu-server/; mv .tx/a.pending .tx/a.rollback
		same "$(xargs < notes)" '1 2 3 4 FIVE 6 7 8 nine'
		same "$(cat nodes/n2/qemu-server/100.conf)" "$(printf 'cores: 1\nmemory: 32\nscsi0: data:100/vm-100-disk-1.raw')"
		same "$(grep -o 'not fully rolled back: [^:]*' .clusterlog | cut -d' ' -f5 | sort | xargs)" 'nodes/n2/qemu-server/100.conf notes'`,
}

func TestTransactions(t *testing.T) {
	for name, script := range transactionScripts {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.start()
			n.script(script)
		})
	}
}

func TestACommitAndItsRollbackSurviveACrash(t *testing.T) {
	n := newNode(t)
	n.start()
	n.script(`mkdir .tx/{a,b,open}; seq 5000 > .tx/a/large; echo small > .tx/a/small; commit a; last > $SCRATCH/index
		echo b > .tx/b/small; echo 2 > .tx/b/.confirm; commit b`)
	n.crashAndRestart()
	const check = `await grep -q small small; await test ! -e .tx/b.pending; same "$(ls .tx)" ""
		cmp large <(seq 5000); cmp .at/$(cat $SCRATCH/index)/large large`
	n.script(check)
	n.crashAndRestart() // now from the rows of the tree
	n.script(check)
}

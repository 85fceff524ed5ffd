package main

import "testing"

func TestALineThatCannotTakeEffectIsRefused(t *testing.T) {
	n := newNode(t)
	n.start()
	n.script(`file=qemu-server/101.conf
		over() { local new=$1.over.$(sha1sum < $1 | cut -c1-40); cat > $new; mv $new $1; } # as etcpve edit and the agents save
		unchanged() { refused '' bash -ec "file=$file; $1"; same "$1: $(cat $file)" "$1: $before"; tail -n 1 .rejected | grep -F "$2"; }
		echo 'protection: 0' >> $file; echo 'memory: 32' >> $file; before=$(cat $file)
		{ echo 'protection: 1'; cat $file; } > $SCRATCH/new
		for save in 'sed -i "1i protection: 1" $file' 'cp $SCRATCH/new $file' 'cp $SCRATCH/new next; mv next $file' 'install $SCRATCH/new $file'; do
			unchanged "$save" '101.conf:1:1: protection: this line would have no effect, because line 3'
		done
		mkdir .tx/a; cp $SCRATCH/new .tx/a/$file; refused '' commit a; grep 'protection: this line would have no effect' .rejected | wc -l | grep 5; rmdir .tx/a

		for section in old special:cloudinit; do
			printf 'memory: 16\n\n[%s]\nname: a\n' $section | over $file; before=$(cat $file)
			unchanged 'echo "protection: 1" >> $file' "101.conf:5:1: protection: this line would be appended to the"
			unchanged 'sed -i "\$a protection: 1" $file' "section [$section]"
			printf '%s\ncores: 2\n' "$before" | tee $SCRATCH/earlier | over $file
			sed -i /^cores/d $file; cp $SCRATCH/earlier $file; cmp $SCRATCH/earlier $file
			sed -i '1i protection: 1' $file
		done`)
}

func TestFirewallRulesInForceAreNotEmptied(t *testing.T) {
	n := newNode(t)
	n.start()
	n.script(`rules=$(cat firewall/100.fw)
		: > firewall/100.fw; test ! -s firewall/100.fw # the cluster's firewall is off
		for file in firewall/cluster.fw firewall/100.fw nodes/n1/host.fw; do
			echo "$rules" > $file
			sed s/a/b/ missing 2>/dev/null > $file || true
			await grep -q "$file.*the file would be empty" .rejected
			refused '' sed -i d $file; refused '' truncate -s 0 $file
			same "$(cat $file)" "$rules"
		done
		mkdir .tx/a; : > .tx/a/firewall/cluster.fw; refused '' commit a; rmdir .tx/a
		mkdir .tx/a; : > .tx/a/firewall/100.fw; commit a; test ! -s firewall/100.fw # it was empty before
		printf '[OPTIONS]\nenable: 0\n' > firewall/100.fw; sed -i d firewall/100.fw
		rm nodes/n1/host.fw firewall/cluster.fw`)
}

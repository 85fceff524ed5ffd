package main

import "testing"

func TestTheTokenPolicyHoldsForEditors(t *testing.T) {
	n := newNode(t)
	n.start()
	n.script(`echo 'token:alice@pve!old:0:0::' >> user.cfg; cp user.cfg $SCRATCH/old
		echo 'token-policy: require-expiry=1,require-privilege-separation=1' > datacenter.cfg
		refused 'Invalid argument' bash -c "echo 'token:alice@pve!new:0:1::' >> user.cfg"
		grep -q 'user.cfg:4:.*requires an expiry date' .rejected
		mkdir .tx/a; echo 'token:alice@pve!new:4000000000:0::' >> .tx/a/user.cfg || true
		grep -q 'requires privilege separation' .tx/a/.check
		rm user.cfg; refused 'Invalid argument' bash -c "(cat $SCRATCH/old; echo 'token:alice@pve!new:0:1::') > $SCRATCH/new; cp $SCRATCH/new user.cfg"
		cp $SCRATCH/old user.cfg
		sed -i '/!old:/d' user.cfg; cp $SCRATCH/old user.cfg
		sed -i 's/!old:0:0::/!old:0:0:older than the policy:/' user.cfg
		echo 'token:alice@pve!new:4000000000:1::' >> user.cfg
		same "$(grep -c ^token: user.cfg)" 2`)
}

func TestTheStatusNamesThePlaceOfAnEarlierVNet(t *testing.T) {
	n := newNode(t)
	n.start()
	n.script(`mkdir -p sdn; apply() { echo "{\"version\":$1,\"vnets\":{\"ids\":{$2}}}" > sdn/.running-config; }
		lan='"lan":{"type":"vnet","zone":"office"}'
		echo 'pool:web::::vnet/office/lan:' >> user.cfg
		grep -q "VNet 'lan' does not exist" .status/user.cfg
		apply 1 "$lan"; apply 2 ""; apply 3 "$lan"
		await grep -q "written for an earlier vnet 'office/lan' and grants nothing" .status/user.cfg`)
}

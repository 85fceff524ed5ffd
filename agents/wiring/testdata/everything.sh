#!/bin/bash
# Gives the node of a lab one of everything that the web interface can edit. The argument is the
# folder of the storage "local". Where a file is written by hand, no tool would write it that way.
set -u
shared=$1 failed=0
trap 'failed=1; echo "failed: $BASH_COMMAND"' ERR
for tool in pvesh qm vzdump; do
	ln -sf pveagent "$(dirname "$(command -v pveagent)")/$tool"
done
cd /etc/pve

mkdir -p "$shared/images/112" "$shared/images/113"
for disk in 112/vm-112-disk-0 112/vm-112-disk-1 112/vm-112-disk-2 113/vm-113-disk-0 113/vm-113-disk-1; do
	truncate -s 1M "$shared/images/$disk.raw"
done
pvesh create /cluster/mapping/dir --id media --map node=n1,path=/run/etcpve
pvesh create /cluster/mapping/pci --id gpu --map node=n1,path=0000:77:00.0,id=1234:5678
pvesh create /cluster/mapping/usb --id stick --map node=n1,id=1234:5678
pvesh create /cluster/multipath/wwid --wwid 3600a0980 --alias first
pvesh create /cluster/qemu/custom-cpu-models --cputype old --reported-model kvm64
# A name that explorer.js tries in text fields, so that a guest can use them.
pvesh create /etcpve/profiles/vm --id probe --cores 1
pvesh create /etcpve/profiles/ct --id probe --cores 1
cat >nodes/n1/qemu-server/112.conf <<END
#Notes about **this** VM
name: devices
memory: 64
virtio0: local:112/vm-112-disk-0.raw,size=1M
efidisk0: local:112/vm-112-disk-1.raw,efitype=4m,size=1M
tpmstate0: local:112/vm-112-disk-2.raw,size=1M,version=v2.0
usb0: mapping=stick
hostpci0: mapping=gpu
virtiofs0: media
serial0: socket
audio0: device=ich9-intel-hda,driver=spice
rng0: source=/dev/urandom
watchdog: model=i6300esb
smbios1: uuid=11111111-2222-3333-4444-555555555555
END
cat >nodes/n1/lxc/113.conf <<END
hostname: mounts
rootfs: local:113/vm-113-disk-0.raw,size=1M
mp0: local:113/vm-113-disk-1.raw,mp=/data,size=1M
dev0: /dev/zero
END
qm create 114 --name snapshots --memory 32
qm snapshot 114 first --description 'before the upgrade'
vzdump 114 --storage local --notes-template weekly

cat >>storage.cfg <<END

nfs: nas
	server 127.0.0.1
	export /srv/vms
	disable
	content images

pbs: vault
	username backup@pbs
	server 127.0.0.1
	datastore main
	disable

lvmthin: thin
	vgname none
	thinpool data
	disable

rbd: other
	pool vms
	monhost 127.0.0.1
	disable
END
cat >>domains.cfg <<END

openid: sso
	issuer-url https://127.0.0.1:1/
	client-id page

ad: windows
	server1 127.0.0.1
	domain example.org
END
cat >firewall/cluster.fw <<END
[ALIASES]

office 10.1.0.0/16 # desks

[IPSET admins] # laptops

10.2.0.0/24 # first floor

[RULES]

IN SSH(ACCEPT) -source office # remote work

[group web] # sites

IN ACCEPT -p tcp -dport 443
END
cp firewall/110.fw firewall/111.fw
printf '[RULES]\n\nIN DROP -p tcp -dport 25\n' >nodes/n1/host.fw
printf 'graphite: graph\n\tserver 127.0.0.1\n\tport 2003\n\tdisable 1\n\ninfluxdb: flux\n\tserver 127.0.0.1\n\tport 8089\n\tdisable 1\n' >status.cfg
printf 'local: 110-0\n\ttarget n2\n\tschedule 2099-01-01\n\tdisable 1\n' >replication.cfg
pvesh set /etcpve/replication/remotes/dr --target-endpoint 'host=127.0.0.1,port=1,apitoken=PVEAPIToken=site1@pve!copy=secret'
pvesh create /etcpve/replication/jobs --vmid 110 --remote dr --unreachable wait --schedule 2099-01-01 --disable 1

for store in near far; do
	pvesh create /storage --type datastore --storage $store --path /run/etcpve/stores/$store --encryption-key autogen >/dev/null
done
cat >>jobs.cfg <<END

cluster-backup: config
	schedule 2099-01-01
	storage near

pull: away
	schedule 2099-01-01
	storage far
	from near

verify: check
	schedule 2099-01-01
	storage far

prune: thin
	schedule 2099-01-01
	storage far
	prune-backups keep-weekly=8

update: fresh
	schedule 2099-01-01
	vmid 113

snapshot: often
	schedule 2099-01-01
	vmid 114
END
printf '\nsilence: work\n\tnode n1\n\tuntil 2099-01-01 18:00\n\nheartbeat: outside\n\turl http://127.0.0.1:1/ping\n' >>alerts.cfg
# The first change of a built-in rule copies all its keys into the file.
for rule in $(pvesh get /etcpve/alerts/rules --output-format json | jq -r '.[].id'); do
	pvesh set "/etcpve/alerts/rules/$rule" --comment changed
done
printf '\npolicy: gpu\n\ttag gpu\n\ton-drain shutdown\n' >>maintenance.cfg

pvesh create /access/groups --groupid ops --comment operators
pvesh create /access/roles --roleid Looker --privs VM.Audit
pvesh create /access/users/admin@pve/token/robot >/dev/null
pvesh create /access/users/root@pam/token/robot >/dev/null
pvesh create /pools --poolid web --comment sites
pvesh set /pools --poolid web --vms 110
pvesh create /cluster/jobs/realm-sync/nightly-sync --realm corp --schedule 2099-01-01 --scope users
pvesh create /cluster/acme/plugins --id cloud --type dns --api cf
pvesh create /cluster/notifications/endpoints/smtp --name relay --server 127.0.0.1 --from-address pve@example.org --mailto root@example.org --disable 1
pvesh create /cluster/notifications/endpoints/gotify --name phone --server http://127.0.0.1:1 --token secret --disable 1
pvesh create /cluster/notifications/endpoints/webhook --name chat --url http://127.0.0.1:1/ --method post --header name=X,value=eQ== --body e30= --disable 1
pvesh create /cluster/notifications/matchers --name errors --match-severity error --target chat
pvesh set /cluster/notifications/matchers/default-matcher --disable 1
pvesh set /cluster/notifications/endpoints/sendmail/mail-to-root --comment 'to root'

pvesh create /cluster/sdn/controllers --controller evpn1 --type evpn --asn 65000 --peers 192.0.2.1
pvesh create /cluster/sdn/zones --zone lab --type simple --ipam pve
pvesh create /cluster/sdn/zones --zone trunk --type vlan --bridge vmbr0
pvesh create /cluster/sdn/zones --zone routed --type evpn --controller evpn1 --vrf-vxlan 100
pvesh create /cluster/sdn/vnets --vnet inner --zone lab
pvesh create /cluster/sdn/vnets/inner/subnets --type subnet --subnet 10.98.0.0/24 --gateway 10.98.0.1 --dhcp-range start-address=10.98.0.10,end-address=10.98.0.20
pvesh create /cluster/sdn/vnets/inner/firewall/rules --type forward --action ACCEPT --proto tcp --dport 80
pvesh create /cluster/sdn/fabrics/fabric --id mesh --protocol openfabric --ip_prefix 192.0.2.0/24
pvesh create /cluster/sdn/fabrics/node/mesh --node_id n1 --protocol openfabric --ip 192.0.2.1
pvesh create /cluster/sdn/prefix-lists --id own --entries action=permit,prefix=192.0.2.0/24
pvesh create /cluster/sdn/route-maps/entries --route-map-id up --order 10 --action permit --match key=ip-address-prefix-list,value=own
printf 'netbox: box\n\turl http://127.0.0.1:1/api\n\ttoken secret\n' >>sdn/ipams.cfg
printf 'powerdns: names\n\turl http://127.0.0.1:1/api\n\tkey secret\n' >>sdn/dns.cfg

printf '\niface eth0 inet manual\n' >>/etc/network/interfaces
pvesh create /nodes/n1/network --iface eth7 --type eth
pvesh create /nodes/n1/network --iface bond0 --type bond --slaves eth7 --bond_mode active-backup
pvesh create /nodes/n1/network --iface vlan5 --type vlan --vlan-raw-device vmbr0 --vlan-id 5
pvesh set /nodes/n1/dns --search example.org --dns1 127.0.0.1
pvesh set /nodes/n1/time --timezone America/Lima
pvesh create /nodes/n1/hosts --data "$(cat /etc/hosts)
10.9.0.7 printer1"
exit $failed

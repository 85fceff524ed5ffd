// Tests of the model of a new VM, and of the drives that it is made of.

import assert from "node:assert/strict";
import { test } from "node:test";
import { bootingFrom, formerSetting, hasCloudInitDrive, keyToAttach, lacksBootDisk, notBackedUp, usualBus } from "./drives";
import {
	addDisk,
	bootOrder,
	type Context,
	disksOf,
	followingSystemDisk,
	newVM,
	onBus,
	removeLastDisk,
	withDrivers,
	withImage,
	withSource,
	withSystem,
} from "./new-vm";

const plain = { format: { file: { default_key: 1 }, discard: {}, "import-from": {} } };
const threaded = { format: { ...plain.format, iothread: {} } };
const card = { format: { model: { default_key: 1 }, bridge: {} } };
const context: Context = {
	rules: { scsi0: threaded, scsi1: threaded, virtio0: threaded, sata0: plain, ide0: plain, ide1: plain, net0: card },
	storage: "local",
	allocate: (storage, size) => `${storage}:${size}`,
};
const linux = { ...newVM(context), net0: "virtio,bridge=vmbr0" };

test("a second disk does not displace the system's", () => {
	const cloud = withImage(context, withSource(context, linux, "image"), "debian/13");
	const vm = withImage(context, addDisk(context, onBus(context, cloud, "scsi0", "virtio")), "ubuntu/24.04");
	assert.deepEqual(disksOf(vm), ["virtio0", "scsi0"]);
	assert.equal(vm.virtio0, "local:32,discard=on,iothread=1,import-from=ubuntu/24.04");
	assert.equal(vm.scsi0, "local:32,discard=on,iothread=1");
	assert.equal(bootOrder(vm), "order=virtio0;net0");
	assert.deepEqual(disksOf(removeLastDisk(vm)), ["virtio0"]);
});

test("the small drives follow the system disk, unless they were put elsewhere", () => {
	const vm = { ...withSource(context, withSystem(context, linux, "win11"), "image"), tpmstate0: "safe:1,version=v2.0" };
	assert.deepEqual(followingSystemDisk(context, vm, "local", "shared"), { ide2: "shared:cloudinit", efidisk0: "shared:1,efitype=4m,pre-enrolled-keys=1" });
});

test("Windows 11 gets what its installer demands", () => {
	const vm = withSystem(context, linux, "win11");
	assert.deepEqual([vm.memory, vm.sata0, vm.bios, vm.machine, vm.net0], ["4096", "local:64,discard=on", "ovmf", "q35", "e1000,bridge=vmbr0"]);
	assert.deepEqual([vm.efidisk0, vm.tpmstate0], ["local:1,efitype=4m,pre-enrolled-keys=1", "local:1,version=v2.0"]);
	assert.equal(bootOrder(vm), "order=sata0;ide2;net0");
});

test("the CD with the drivers brings VirtIO and the I/O thread back", () => {
	const vm = withDrivers(context, withSystem(context, linux, "win11"), "local:iso/virtio.iso");
	assert.deepEqual([vm.scsi0, vm.sata0, vm.net0], ["local:64,discard=on,iothread=1", "", "virtio,bridge=vmbr0"]);
});

test("the way back from each system leaves nothing of it", () => {
	for (const ostype of ["win11", "win10", "win7", "solaris"]) {
		const vm = withSystem(context, withSystem(context, linux, ostype), "l26");
		assert.deepEqual(Object.fromEntries(Object.entries(vm).filter(([, value]) => value)), linux);
	}
});

test("presets leave what the user has changed", () => {
	const vm = withSystem(context, { ...linux, memory: "8192", scsi0: "local:320" }, "win11");
	assert.deepEqual([vm.memory, vm.sata0], ["8192", "local:320"]);
});

test("a disk on IDE leaves room for the drivers", () => assert.deepEqual(disksOf(onBus(context, linux, "scsi0", "ide")), ["ide1"]));

test("a VM without a storage boots from its CD", () => assert.equal(bootOrder(newVM({ ...context, storage: "" })), "order=ide2"));

test("a cloud-init drive is found in any format, and by nothing else", () => {
	for (const ide2 of ["local:cloudinit", "local:100/vm-100-cloudinit.qcow2,media=cdrom", "thin:vm-100-cloudinit,media=cdrom"])
		assert.equal(hasCloudInitDrive({ ide2 }), true);
	assert.equal(hasCloudInitDrive({ ide2: "local:iso/cloudinit.iso,media=cdrom", description: "local:cloudinit" }), false);
});

test("a disk that is attached gets the bus of the others, and boots if no other does", () => {
	const detached = { ostype: "win11", ide2: "none,media=cdrom", boot: "order=ide2;net0", unused0: "local:100/vm-100-disk-0.raw" };
	assert.deepEqual([usualBus(detached), lacksBootDisk(detached), bootingFrom(detached, "sata0")], ["sata", true, "order=sata0;ide2;net0"]);
	const working = { ...detached, scsi1: "local:8", virtio0: "local:8", boot: "order=ide2;virtio0" };
	assert.deepEqual([usualBus(working), lacksBootDisk(working), lacksBootDisk({ scsi0: "local:8" })], ["virtio", false, false]);
});

test("backups leave out mount points unless told, and disks if told", () => {
	assert.deepEqual(notBackedUp({ rootfs: "a:1", mp0: "a:1,mp=/a,backup=1", mp1: "a:1,mp=/media", mp2: "/srv,mp=/srv" }), ["mp1 (/media)"]);
	assert.deepEqual(notBackedUp({ mp0: "a:1,mp=/new", mp1: "a:1,mp=/cache,backup=0", mp2: "a:1,mp=/old" }, ["mp0", "mp1"]), ["mp1 (/cache)", "mp2 (/old)"]);
	assert.deepEqual(notBackedUp({ scsi0: "a:1", scsi1: "a:1,backup=0", ide2: "none,media=cdrom,backup=0" }), ["scsi1"]);
});

test("an unused volume is known by the change that last detached it", () => {
	const detached = (line: string) => `--- a/100.conf\n+++ b/100.conf\n-${line}\n memory: 32\n+unused0: a:disk-1\n`;
	const [older, newer] = [detached("sata0: a:disk-1,size=8G"), detached("scsi1: a:disk-1,discard=on,size=8G,ssd=1")];
	const renumbered = "-unused1: a:disk-1\n+unused0: a:disk-1\n";
	assert.deepEqual(formerSetting(["-cores: 1\n+cores: 2\n", renumbered, newer, older], "a:disk-1"), { key: "scsi1", value: "a:disk-1,discard=on,ssd=1" });
	assert.deepEqual(formerSetting([detached("mp0: mp=/srv,volume=a:disk-1")], "a:disk-1"), { key: "mp0", value: "a:disk-1,mp=/srv" });
	// A volume that was found on the storage may only have the name of an earlier one.
	assert.equal(formerSetting(["+unused0: a:disk-1\n", newer], "a:disk-1"), undefined);
	assert.equal(formerSetting([newer], "a:disk-10"), undefined);
	const taken = { virtio0: "a:disk-2" };
	assert.deepEqual([keyToAttach(taken, "scsi", "virtio3"), keyToAttach(taken, "scsi", "virtio0"), keyToAttach(taken, "scsi")], ["virtio3", "virtio1", "scsi0"]);
});

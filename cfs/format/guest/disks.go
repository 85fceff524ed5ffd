package guest

import s "etcpve/cfs/format/schema"

// volumeKeys name the volume behind a drive.
var volumeKeys = s.Keys{
	"file":   s.Named("pve-volume-id-or-qm-path").Bare().Must().Help("The volume as STORAGE:NAME, or STORAGE:SIZE in GiB to create one. A drive also takes a host device, none or cdrom."),
	"volume": s.Same("file", ""),
	"size":   s.Named("disk-size").Help("Size of the volume, such as 32G. Raising it grows the volume."),
}

// diskKeys are the settings that drives on every bus have.
var diskKeys = volumeKeys.With(s.Keys{
	"aio":                s.Choice("native", "threads", "io_uring").Help("Asynchronous I/O method that QEMU uses for the drive."),
	"backup":             s.Bool().Help("Include the disk in backups; the default is 1."),
	"bps":                s.Integer().Help("Limit for reads and writes together, in bytes per second. The default is no limit."),
	"bps_max_length":     s.Integer().Min(1).Help("Maximum length of a burst at the rate mbps_max, in seconds."),
	"bps_rd":             s.Integer().Help("Limit for reads, in bytes per second. The default is no limit."),
	"bps_rd_length":      s.Same("bps_rd_max_length", ""),
	"bps_rd_max_length":  s.Integer().Min(1).Help("Maximum length of a burst at the rate mbps_rd_max, in seconds."),
	"bps_wr":             s.Integer().Help("Limit for writes, in bytes per second. The default is no limit."),
	"bps_wr_length":      s.Same("bps_wr_max_length", ""),
	"bps_wr_max_length":  s.Integer().Min(1).Help("Maximum length of a burst at the rate mbps_wr_max, in seconds."),
	"cache":              s.Choice("none", "writethrough", "writeback", "unsafe", "directsync").Help("Caching mode on the host. The default, none, bypasses the host's page cache. On Btrfs without nocow, the default is writeback."),
	"detect_zeroes":      s.Bool().Help("Detect writes of zeros and store them efficiently; the default is 1."),
	"discard":            s.Choice("ignore", "on").Help("With on, pass the guest's TRIM requests to the storage to free space. The default is ignore."),
	"format":             s.Choice("raw", "qcow", "qed", "qcow2", "vmdk", "cloop").Help("Image format of the volume."),
	"iops":               s.Integer().Help("Limit for reads and writes together, in operations per second. The default is no limit."),
	"iops_max":           s.Integer().Help("Higher limit for short bursts of reads and writes together, in operations per second."),
	"iops_max_length":    s.Integer().Min(1).Help("Maximum length of a burst at the rate iops_max, in seconds."),
	"iops_rd":            s.Integer().Help("Limit for reads, in operations per second. The default is no limit."),
	"iops_rd_length":     s.Same("iops_rd_max_length", ""),
	"iops_rd_max":        s.Integer().Help("Higher limit for short bursts of reads, in operations per second."),
	"iops_rd_max_length": s.Integer().Min(1).Help("Maximum length of a burst at the rate iops_rd_max, in seconds."),
	"iops_wr":            s.Integer().Help("Limit for writes, in operations per second. The default is no limit."),
	"iops_wr_length":     s.Same("iops_wr_max_length", ""),
	"iops_wr_max":        s.Integer().Help("Higher limit for short bursts of writes, in operations per second."),
	"iops_wr_max_length": s.Integer().Min(1).Help("Maximum length of a burst at the rate iops_wr_max, in seconds."),
	"mbps":               s.Number().Help("Limit for reads and writes together, in MB/s. The default is no limit."),
	"mbps_max":           s.Number().Help("Higher limit for short bursts of reads and writes together, in MB/s."),
	"mbps_rd":            s.Number().Help("Limit for reads, in MB/s. The default is no limit."),
	"mbps_rd_max":        s.Number().Help("Higher limit for short bursts of reads, in MB/s."),
	"mbps_wr":            s.Number().Help("Limit for writes, in MB/s. The default is no limit."),
	"mbps_wr_max":        s.Number().Help("Higher limit for short bursts of writes, in MB/s."),
	"media":              s.Choice("cdrom", "disk").Else("disk").Help("Whether the drive is a hard disk or a CD-ROM drive."),
	"replicate":          s.Bool().Else(1).Help("Include the volume in replication jobs."),
	"rerror":             s.Choice("ignore", "report", "stop").Help("Action on a read error: ignore it, report it to the guest, or stop (pause) the VM."),
	"serial":             s.Named("urlencoded").Long(60).Help("Serial number that the drive reports, percent-encoded."),
	"shared":             s.Bool().Else(0).Help("Declare that the volume is available on all nodes, so that a migration does not copy it."),
	"snapshot":           s.Bool().Help("Discard all writes to the disk when the VM stops."),
	"werror":             s.Choice("enospc", "ignore", "report", "stop").Help("Action on a write error: ignore it, report it to the guest, or stop (pause) the VM; enospc pauses only when the storage is full."),
})

var wwn = s.Matching(`(0x)[0-9a-fA-F]{16}`).Help("World Wide Name that the drive reports: 0x and 16 hexadecimal digits.")

// What each bus adds.
var (
	ideKeys  = diskKeys.With(s.Keys{"model": s.Named("urlencoded").Long(120).Help("Model name that the drive reports, percent-encoded."), "ssd": s.Bool().Help("Present the drive to the guest as an SSD."), "wwn": wwn})
	sataKeys = diskKeys.With(s.Keys{"ssd": s.Bool().Help("Present the drive to the guest as an SSD."), "wwn": wwn})
	scsiKeys = diskKeys.With(s.Keys{
		"iothread":  s.Bool().Help("Give the drive its own I/O thread. SCSI drives need the controller virtio-scsi-single for it."),
		"product":   s.Matching(`[A-Za-z0-9\-_\s]{0,16}`).Help("Product name that the drive reports, up to 16 characters."),
		"queues":    s.Integer().Min(2).Help("Number of request queues of the drive's virtio-scsi controller."),
		"ro":        s.Bool().Help("Attach the volume read-only."),
		"scsiblock": s.Bool().Else(0).Help("Pass SCSI commands straight through to the host's block device."),
		"ssd":       s.Bool().Help("Present the drive to the guest as an SSD."),
		"vendor":    s.Matching(`[A-Za-z0-9\-_\s]{0,8}`).Help("Vendor name that the drive reports, up to 8 characters."),
		"wwn":       wwn,
	})

	virtioKeys  = diskKeys.With(s.Keys{"iothread": s.Bool().Help("Give the drive its own I/O thread. SCSI drives need the controller virtio-scsi-single for it."), "ro": s.Bool().Help("Attach the volume read-only.")})
	efidiskKeys = volumeKeys.With(s.Keys{
		"efitype":           s.Choice("2m", "4m").Else("2m").Help("Size of the UEFI variable store. Secure Boot needs 4m."),
		"format":            diskKeys["format"],
		"ms-cert":           s.Choice("2011", "2023", "2023w", "2023k").Else("2011").Help("Which of Microsoft's Secure Boot certificates are enrolled. Each value includes the earlier ones."),
		"pre-enrolled-keys": s.Bool().Else(0).Help("Initialize the EFI disk with Microsoft's keys, which enables Secure Boot."),
	})

	tpmstateKeys = volumeKeys.With(s.Keys{
		"format":  s.Choice("raw", "qcow2", "vmdk").Help("Image format of the volume."),
		"version": s.Choice("v1.2", "v2.0").Else("v1.2").Help("TPM version. It cannot be changed later."),
	})

	unusedKeys = s.Keys{"file": s.Named("pve-volume-id").Bare().Must().Help("ID of the unused volume, as STORAGE:NAME."), "volume": s.Same("file", "")}
)

// cpuModels are the processor models that QEMU has built in.
var cpuModels = []string{
	"486", "a64fx", "athlon", "Broadwell", "Broadwell-IBRS", "Broadwell-noTSX", "Broadwell-noTSX-IBRS", "Cascadelake-Server",
	"Cascadelake-Server-noTSX", "Cascadelake-Server-v2", "Cascadelake-Server-v4", "Cascadelake-Server-v5", "Cascadelake-Server-v6",
	"Cascadelake-Server-v7", "ClearwaterForest", "ClearwaterForest-v2", "ClearwaterForest-v3", "ClearwaterForest-v4", "Conroe",
	"Cooperlake", "Cooperlake-v2", "core2duo", "coreduo", "cortex-a35", "cortex-a53", "cortex-a55", "cortex-a57", "cortex-a710",
	"cortex-a72", "cortex-a76", "cortex-a78ae", "DiamondRapids", "DiamondRapids-v2", "EPYC", "EPYC-Genoa", "EPYC-Genoa-v2",
	"EPYC-Genoa-v3", "EPYC-IBPB", "EPYC-Milan", "EPYC-Milan-v2", "EPYC-Milan-v3", "EPYC-Milan-v4", "EPYC-Rome", "EPYC-Rome-v2",
	"EPYC-Rome-v3", "EPYC-Rome-v4", "EPYC-Rome-v5", "EPYC-Turin", "EPYC-Turin-v2", "EPYC-v3", "EPYC-v4", "EPYC-v5", "GraniteRapids",
	"GraniteRapids-v2", "GraniteRapids-v3", "GraniteRapids-v4", "GraniteRapids-v5", "GraniteRapids-v6", "GraniteRapids-v7", "Haswell",
	"Haswell-IBRS", "Haswell-noTSX", "Haswell-noTSX-IBRS", "host", "Icelake-Client", "Icelake-Client-noTSX", "Icelake-Server",
	"Icelake-Server-noTSX", "Icelake-Server-v3", "Icelake-Server-v4", "Icelake-Server-v5", "Icelake-Server-v6", "Icelake-Server-v7",
	"Icelake-Server-v8", "Icelake-Server-v9", "IvyBridge", "IvyBridge-IBRS", "KnightsMill", "kvm32", "kvm64", "max", "Nehalem",
	"Nehalem-IBRS", "neoverse-n1", "neoverse-n2", "neoverse-v1", "Opteron_G1", "Opteron_G2", "Opteron_G3", "Opteron_G4", "Opteron_G5",
	"Penryn", "pentium", "pentium2", "pentium3", "phenom", "qemu32", "qemu64", "SandyBridge", "SandyBridge-IBRS", "SapphireRapids",
	"SapphireRapids-v2", "SapphireRapids-v3", "SapphireRapids-v4", "SapphireRapids-v5", "SapphireRapids-v6", "SapphireRapids-v7",
	"SapphireRapids-v8", "SierraForest", "SierraForest-v2", "SierraForest-v3", "SierraForest-v4", "SierraForest-v5", "SierraForest-v6",
	"Skylake-Client", "Skylake-Client-IBRS", "Skylake-Client-noTSX-IBRS", "Skylake-Client-v4", "Skylake-Server", "Skylake-Server-IBRS",
	"Skylake-Server-noTSX-IBRS", "Skylake-Server-v4", "Skylake-Server-v5", "Skylake-Server-v6", "Westmere", "Westmere-IBRS",
}

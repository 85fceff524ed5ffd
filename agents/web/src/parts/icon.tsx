// Icons: strokes on a grid of 16 by 16, named after the kind of object, the view or the action that they stand beside.

const screen = "M2 3h12v8H2zM6 14h4M8 11v3";
const server = "M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.8h.5M4.5 11.3h.5";
const drum = "M3 4c0-2.5 10-2.5 10 0s-10 2.5-10 0v8c0 2.5 10 2.5 10 0V4M3 8c0 2.5 10 2.5 10 0";
const folder = "M2 3h4l2 2h6v8H2z";
const archive = "M2 3h12v3H2zM3 6v7h10V6M6.5 9h3";
const sliders = "M2 4h12M2 8h12M2 12h12M5 2.5v3M11 6.5v3M7 10.5v3";
const chip = "M4 4h8v8H4zM6 2v2M10 2v2M6 12v2M10 12v2M2 6h2M2 10h2M12 6h2M12 10h2";
const seal = "M8 2a4 4 0 1 0 .01 0M5.5 9.5V14L8 12.5l2.5 1.5V9.5";
const sheet = "M3.5 2H9l3.5 3.5V14h-9zM6 8h4M6 11h4";
const prompt = "M3 4l4 4-4 4M8 12h5";
const chart = "M2 2v12h12M5 10l3-4 2 2 3-4";
const play = "M4.5 3l8 5-8 5z";
const turn = "M13 9a5 5 0 1 1-1.5-4.5L13 6M13 2.5V6H9.5";

const shapes: Record<string, string> = {
	datacenter: "M3 14V2h10v12zM6 5h1M9 5h1M6 8h1M9 8h1M8 11v3",
	qemu: screen,
	guests: screen,
	lxc: "M8 2l5.5 3v6L8 14l-5.5-3V5zM2.5 5L8 8l5.5-3M8 8v6",
	node: server,
	nodes: server,
	storage: drum,
	storages: drum,
	disks: drum,
	ceph: "M8 6.5a1.5 1.5 0 1 0 .01 0M4.5 14c2.5-2.5-2.5-3.5-2-7a5.6 5.6 0 0 1 11 0c.5 3.5-4.5 4.5-2 7",
	folder,
	pool: folder,
	pools: folder,
	content: folder,
	members: folder,
	tag: "M2 2h6l6 6-6 6-6-6zM5 5h.1",
	template: sheet,
	file: sheet,
	journal: sheet,
	accessLog: sheet,
	cluster: chart,
	summary: chart,
	console: prompt,
	monitor: prompt,
	inGuest: prompt,
	hardware: chip,
	mappings: chip,
	san: "M2 2.5h12v3.5H2zM2 10h12v3.5H2zM5.5 6v4M10.5 6v4",
	options: sliders,
	settings: sliders,
	backups: archive,
	backupJobs: archive,
	otherJobs: archive,
	acme: seal,
	certificates: seal,
	tasks: "M2 4h1M2 8h1M2 12h1M6 4h8M6 8h8M6 12h8",
	network: "M6 2h4v4H6zM2 11h4v3H2zM10 11h4v3h-4zM8 6v2.5M4 11V8.5h8V11",
	snapshots: "M2 5h3l1-2h4l1 2h3v8H2zM8 7a2 2 0 1 0 .01 0",
	firewall: "M8 2l5 2v4c0 3-2 5-5 6-3-1-5-3-5-6V4z",
	permissions: "M3.5 7h9v7h-9zM5.5 7V5c0-4 5-4 5 0v2",
	highAvailability: "M1.5 8H5l1.5-5 3 10L11 8h3.5",
	replication: "M2 5h11l-3-3M14 11H3l3 3",
	alerts: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1",
	notifications: "M2.5 12L4 10V7c0-6 8-6 8 0v3l1.5 2zM7 14h2",
	cloudInit: "M4.5 12.5a3 3 0 0 1 0-6 3.6 3.6 0 0 1 7 0 3 3 0 0 1 0 6z",
	past: "M8 2a6 6 0 1 0 .01 0M8 5v3l2 2",
	updates: "M8 2v8M5 7l3 3 3-3M3 13h10",
	services: turn,
	reboot: turn,
	start: play,
	resume: play,
	shutdown: "M8 2v6M5 4.5a5 5 0 1 0 6 0",
	stop: "M4 4h8v8H4z",
	git: "M4.5 2v12M4.5 10c0-3 7-1 7-4.5M11.5 2.5a1.5 1.5 0 1 0 .01 0",
	trash: "M2.5 4h11M6 4V2h4v2M4 4l.5 10h7L12 4",
	manual: sheet,
	maintenance: "M2 14l6-6M8 8a3.5 3.5 0 0 1 3-6L9.5 4.5l2 2L14 5a3.5 3.5 0 0 1-6 3",
	sdn: "M8 2a6 6 0 1 0 .01 0M2 8h12M8 2c-3.5 3-3.5 9 0 12 3.5-3 3.5-9 0-12",
	menu: "M2 4h12M2 8h12M2 12h12",
	chevron: "M6 4l4 4-4 4",
};

export const Icon = ({ name }: { name: string }) =>
	shapes[name] ? (
		<svg class={`icon ${name === "chevron" ? name : ""}`} viewBox="0 0 16 16" aria-hidden="true">
			<path d={shapes[name]} />
		</svg>
	) : null;

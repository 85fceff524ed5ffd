// The tree of all objects, grouped by node, kind, pool or tag.

import { useEffect, useMemo, useState } from "preact/hooks";
import { creations } from "../creations";
import { guestMenu } from "../guest";
import { collator } from "../numbers";
import { contextMenu } from "../parts/actions";
import { Options } from "../parts/choices";
import { Icon } from "../parts/icon";
import { useKept } from "../parts/kept";
import { stateColours, Tags } from "../parts/state";
import { useWindow } from "../parts/window";
import { isAbout, levelOf, type Problem, useProblems } from "../problems";
import { may } from "../rights";
import { go, objectAt, routeOf, useRoute } from "../router";
import { isGuest, nameOf, put, type Resource, stateOf, tagsOf, useStore } from "../store";
import { type Text, t, word } from "../texts";
import { kinds } from "../views";

/** A row: an object, a folder, or an object that is a folder. */
type Item = { of?: Resource; folder?: string; parent?: string; level: number; size: number; position: number };

const height = 28; // of a row, in pixels, as in the style sheet

const kindNames: Record<string, Text> = { node: "nodes", qemu: "vms", lxc: "containers", storage: "storages", pool: "pools" };

/** For each grouping, the folders that an object is in, and the type of object that is a folder itself. */
const groupings: Record<string, { folders: (r: Resource) => (string | undefined)[]; head?: string; icon?: string }> = {
	byNode: { folders: (r) => [r.node], head: "node" },
	byKind: { folders: (r) => [word(kindNames[r.type])] },
	byPool: { folders: (r) => (isGuest(r) || r.type === "pool" ? [r.pool] : []), head: "pool" },
	byTag: { folders: (r) => (r.tags ? tagsOf(r) : isGuest(r) ? [undefined] : []), icon: "tag" },
};

function itemsOf(all: Resource[], by: string, closed: Set<string>): Item[] {
	const folders = new Map<string | undefined, { head?: Resource; members: Resource[] }>();
	for (const r of all) {
		for (const name of (r.type in kindNames && groupings[by]?.folders(r)) || []) {
			const folder = folders.get(name) ?? { members: [] };
			folders.set(name, folder);
			if (r.type === groupings[by]?.head) folder.head = r;
			else folder.members.push(r);
		}
	}
	const names = [...folders.keys()].filter((name) => name !== undefined).sort(collator.compare);
	const loose = folders.get(undefined)?.members ?? [];
	const size = names.length + loose.length;
	const items: Item[] = [{ level: 1, size: 1, position: 1 }];
	for (const [i, name] of names.entries()) {
		const { head, members = [] } = folders.get(name) ?? {};
		items.push({ of: head, folder: name, level: 2, size, position: i + 1 });
		if (!closed.has(name)) for (const [k, of] of members.entries()) items.push({ of, parent: name, level: 3, size: members.length, position: k + 1 });
	}
	return items.concat(loose.map((of, i) => ({ of, level: 2, size, position: names.length + i + 1 })));
}

export function Tree() {
	const resources = useStore((s) => s.resources);
	const drawer = useStore((s) => s.drawer);
	const route = useRoute();
	const [by, setBy] = useKept("tree", "byNode");
	const [closed, setClosed] = useState(new Set<string>());
	const items = useMemo(() => itemsOf(resources ?? [], by, closed), [resources, by, closed]);
	const problems = useProblems(30).data?.filter(levelOf) ?? [];
	const view = useWindow(items.length, height);
	const current = useMemo(() => objectAt(resources, route), [resources, route]);
	const isCurrent = ({ of, level }: Item) => (of ? of === current : level === 1 && !kinds[route[0] ?? ""]);
	useEffect(() => view.reveal(Math.max(0, items.findIndex(isCurrent)), false), [route[0], route[1], !resources, drawer]);
	const fold = (name: string, shut = !closed.has(name)) => setClosed(new Set(shut ? [...closed, name] : [...closed].filter((one) => one !== name)));
	const open = ({ of, folder }: Item) => {
		if (!of && folder && by !== "byTag") return fold(folder);
		put({ drawer: false, words: !of && folder ? `tag:${folder}` : "" });
		const to = of ? routeOf(of) : [folder || !may("Sys.Audit") ? "guests" : "cluster"];
		go(...to, ...(to[0] === route[0] ? route.slice(to.length) : [])); // the same view of the next object
	};
	const press = (e: KeyboardEvent, item: Item, i: number) => {
		if (e.key === "Enter") open(item);
		else if (item.folder && (e.key === "ArrowLeft" || e.key === "ArrowRight")) fold(item.folder, e.key === "ArrowLeft");
		else if (item.parent && e.key === "ArrowLeft") view.reveal(i - item.position);
		else view.move(e, i);
	};
	const row = (item: Item, i: number) => (
		<div
			key={view.slot(i)}
			role="treeitem"
			data-row={i}
			tabIndex={i === view.tabStop ? 0 : -1}
			aria-level={item.level}
			aria-setsize={item.size}
			aria-posinset={item.position}
			aria-selected={isCurrent(item)}
			aria-expanded={item.folder ? !closed.has(item.folder) : undefined}
			onClick={(e) => (item.folder && (e.target as Element).closest(".chevron") ? fold(item.folder) : open(item))}
			onKeyDown={(e) => press(e, item, i)}
			onContextMenu={(e) => item.of && contextMenu(e, nameOf(item.of), isGuest(item.of) ? guestMenu(item.of) : creations(item.of.node))}
		>
			<Label item={item} by={by} problems={problems} />
		</div>
	);
	return (
		<nav class={drawer ? "tree open" : "tree"} aria-label={t("tree")}>
			<select name="grouping" aria-label={t("grouping")} value={by} onChange={(e) => setBy(e.currentTarget.value)}>
				<Options of={Object.keys(groupings).map((value) => ({ value, text: word(value) }))} />
			</select>
			<div ref={view.box} onScroll={view.onScroll}>
				<div role="tree" aria-label={t("tree")} style={{ padding: `${view.above}px 0 ${view.below}px` }}>
					{items.slice(view.from, view.to).map((item, i) => row(item, view.from + i))}
				</div>
			</div>
		</nav>
	);
}

/** The state is a badge on the icon, the tags are small labels, and the worst problem is a sign at the end of the row. */
function Label({ item: { of, folder }, by, problems }: { item: Item; by: string; problems: Problem[] }) {
	const status = of?.lock ? "locked" : of && stateOf(of);
	const marked = status && status !== "available" && !of?.template;
	const icon = <Icon name={of?.template ? "template" : (of?.type ?? (folder ? (groupings[by]?.icon ?? "folder") : "datacenter"))} />;
	const problem = of && problems.find((p) => isAbout(p, of));
	return (
		<>
			{folder && <Icon name="chevron" />}
			{marked ? (
				<span class={`badged state ${stateColours[status] ?? ""}`} role="img" aria-label={word(status)} title={word(status)}>
					{icon}
				</span>
			) : (
				icon
			)}
			<span class="name">
				{of ? nameOf(of) : (folder ?? t("datacenter"))}
				{of?.storage && by !== "byNode" && ` (${of.node})`}
				{of?.drain && ` (${t(of.drain)})`}
			</span>
			{of?.tags && <Tags of={of} small />}
			{problem && (
				<span class={`problem ${levelOf(problem)}`} role="img" aria-label={problem.text} title={problem.text}>
					<Icon name="alerts" />
				</span>
			)}
		</>
	);
}

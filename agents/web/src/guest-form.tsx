// Opens the forms of methods that are about one guest.

import { ask } from "./api";
import { collect } from "./parts/collect";
import { Obstacle } from "./parts/dialog";
import { type Form, openForm, type Typed } from "./parts/form";
import { useLoad } from "./parts/load";
import { QuotaLeft } from "./parts/quota";
import { configFile, readStatus } from "./parts/status";
import { sure } from "./parts/task";
import { diskContent, guestMethod, guestPath, isUp, nameOf, type Resource } from "./store";
import { type Text, t } from "./texts";

/** Opens the form of a method below a guest's path: guestForm(g, "clone", "POST /clone", …). */
export const guestForm = (g: Resource, name: Text, method: string, form: Omit<Partial<Form>, "method">) =>
	openForm({
		title: `${nameOf(g)}: ${t(name)}`,
		method: method.replace(" ", ` ${guestMethod(g)}`),
		of: g,
		verb: t(name),
		content: diskContent(g.type),
		...form,
	});

export const readConfig = (g: Resource) => ask<Record<string, unknown>>("GET", `${guestPath(g)}/config`);

const isVolume = (key: string) => /^(ide|sata|scsi|virtio|mp)\d+$/.test(key);

/** A setting that a running guest could not take is reported as a failure, but stays in the file. If there is one, this offers to take it back. */
async function offerRevert(g: Resource, before: Record<string, unknown>): Promise<boolean> {
	const [now, status] = await Promise.all([readConfig(g), readStatus(configFile(g))]);
	const failed = status.errors?.filter(({ key = "" }) => now[key] !== before[key]) ?? [];
	if (failed.length === 0) return false;
	const keys = failed.map((e) => e.key);
	const text = `${t("savedWithoutEffect", failed.map((e) => e.reason).join("; "))} ${t("mayKeepFromStarting", keys.join(", "))}`;
	// After the form has closed, which takes the focus back to its button.
	setTimeout(() => sure({ to: nameOf(g), name: t("revert"), text, mild: true, call: ["PUT", `${guestPath(g)}/config`, { revert: keys.join() }] }));
	return true;
}

/** Opens a form that changes some of a guest's settings, which were just read. */
export const configure = (g: Resource, values: Record<string, unknown>, form: Partial<Form>) =>
	openForm({
		method: `${g.type === "lxc" ? "PUT" : "POST"} ${guestMethod(g)}/config`,
		of: g,
		content: diskContent(g.type),
		brief: true,
		values,
		reread: () => readConfig(g),
		collect: (changes) => collect(configFile(g), changes),
		failedAfterSaving: async () => isUp(g) && offerRevert(g, values).catch(() => false),
		...form,
		title: `${nameOf(g)}: ${form.title}`,
		extra: (now, set) => (
			<>
				<Lock of={g} />
				{Object.keys(now).some((key) => isVolume(key) && now[key] && !values[key]) && <QuotaLeft pool={g.pool} />}
				{form.extra?.(now, set)}
			</>
		),
	});

/** The node changes no setting of a guest that is locked, as a hibernated one is. */
function Lock({ of: g }: { of: Resource }) {
	const lock = useLoad<Typed>(`${guestPath(g)}/config`).data?.lock;
	if (!lock) return null;
	return <Obstacle>{lock === "suspended" ? t("isHibernated", nameOf(g)) : t("isLocked", nameOf(g), lock)}</Obstacle>;
}

// The quotas that limit a pool: as a card in its page, and as a line in the forms that add to it.

import type { Item } from "../api";
import { bytes } from "../numbers";
import { may } from "../rights";
import { t, word } from "../texts";
import { Buttons } from "./actions";
import { openForm, Setting, useEditor } from "./form";
import { useLoad } from "./load";
import { Meter } from "./state";
import { sure } from "./task";

type Limit = Item<"/etcpve/quotas">;

const useLimits = (poolid?: string) => useLoad<Limit[]>(poolid ? "/etcpve/quotas" : "", { poolid: poolid ?? "" }).data ?? [];

const amount = ({ resource }: Limit, n = 0) => (resource === "memory" || resource === "disk" ? bytes(n) : String(n));

/** Names a limit, and the pool that it belongs to if that is one above. */
const nameOf = (l: Limit, pool?: string) => `${l.storage ?? word(l.resource ?? "")}${l.poolid === pool ? "" : ` (${l.poolid})`}`;

export function QuotaLeft({ pool }: { pool?: string }) {
	const limits = useLimits(pool);
	if (limits.length === 0) return null;
	return <p class="quiet">{t("quotaLeft", limits.map((l) => `${nameOf(l, pool)}: ${amount(l, l.remaining)}`).join(" · "))}</p>;
}

/** A warning if a pool has less left of a resource than a change adds. The node decides, as others may free some meanwhile. */
export function useQuotaWarning(pool: string | undefined, resource: string, more: number, storage?: string): string | undefined {
	const exceeded = useLimits(pool).find((l) => l.resource === resource && (!l.storage || l.storage === storage) && more > Math.max(0, l.remaining ?? 0));
	return exceeded && t("exceedsQuota", exceeded.poolid ?? "", amount(exceeded, exceeded.remaining));
}

/** The field for a guest's cores or memory. */
export function QuotaSetting({ name, pool }: { name: "cores" | "memory"; pool?: string }) {
	const { values, before } = useEditor();
	const usage = ({ [name]: value = "", sockets }: typeof values) => Number(/\d+/.exec(value)?.[0]) * (name === "memory" ? 2 ** 20 : Number(sockets) || 1);
	// What a guest has by default is not known here, so its first own value gets no warning.
	const had = before.digest ? usage(before) : 0;
	return <Setting name={name} help="" warning={useQuotaWarning(pool, name, usage(values) - had)} />;
}

/** The settings of quota.cfg that some limits come from. */
function settingsOf(limits: Limit[]) {
	const limit = (resource: string) => limits.find((l) => l.resource === resource)?.limit;
	const memory = limit("memory");
	const size = (n = 0) => (n % 2 ** 30 === 0 ? `${n / 2 ** 30}G` : `${Math.floor(n / 2 ** 20)}M`);
	const disk = limits.filter((l) => l.resource === "disk").map((l) => size(l.limit) + (l.storage ? `,storage=${l.storage}` : ""));
	return { guests: limit("guests"), cores: limit("cores"), memory: memory && memory / 2 ** 20, disk };
}

export function QuotaCard({ pool }: { pool: string }) {
	const limits = useLimits(pool);
	const own = limits.filter((l) => l.poolid === pool);
	const mayChange = may("Permissions.Modify");
	if (limits.length === 0 && !mayChange) return null;
	const edit = () =>
		openForm({
			title: `${pool}: ${t("poolQuota")}`,
			method: "PUT /etcpve/quotas",
			manual: "etcpve-self-service.7",
			fixed: { poolid: pool },
			fields: ["guests", "cores", "memory", "disk"],
			labels: { guests: t("guests"), disk: t("diskSpace") },
			values: settingsOf(own),
			// The field has all disk limits, so a line that was removed from it has to go.
			prepare: (values) => (values.disk ? { ...values, delete: values.delete ? `${values.delete},disk` : "disk" } : values),
			brief: true,
		});
	const remove = () => sure({ to: pool, name: t("remove"), text: t("sureRemoveQuota", pool), call: ["DELETE", "/etcpve/quotas", { poolid: pool }] });
	return (
		<section class="card">
			<h2>{t("poolQuota")}</h2>
			{limits.length === 0 && <p class="quiet">{t("noQuota")}</p>}
			{limits.map((l, i) => (
				<Meter key={i} label={nameOf(l, pool)} part={l.used} whole={l.limit} text={`${amount(l, l.used)} / ${amount(l, l.limit)}`} />
			))}
			<div class="bar">
				<Buttons of={[mayChange && { name: t("edit"), act: edit }, mayChange && own.length > 0 && { name: t("remove"), act: remove }]} />
			</div>
		</section>
	);
}

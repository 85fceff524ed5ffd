// The heading and the summary of a guest: what it takes of its node, its addresses, its notes.

import { hidesMemory, isUp, otherOffers, powerOffers } from "../guest";
import { bytes, span } from "../numbers";
import { Buttons, MenuButton } from "../parts/actions";
import { Description } from "../parts/description";
import { Facts } from "../parts/facts";
import { Graphs } from "../parts/graph";
import { useLoad } from "../parts/load";
import { Heading, Meter } from "../parts/state";
import { may } from "../rights";
import { guestMethod, guestPath, type Resource, serviceID } from "../store";
import { t, word } from "../texts";
import { usePlacement } from "./ha";

export const GuestHead = ({ of: g }: { of: Resource }) => (
	<Heading of={g}>
		<Buttons of={powerOffers([g], true)} />
		<MenuButton name={t("more")} of={otherOffers(g)} />
	</Heading>
);

type Interface = { inet?: string; inet6?: string; "ip-addresses"?: { "ip-address": string }[] };

/** The addresses that a container has, or that the agent in a VM reports. */
function useAddresses(g: Resource): string {
	const config = useLoad<{ agent?: string }>(g.type === "qemu" ? `${guestPath(g)}/config` : "").data;
	const source = g.type === "lxc" ? "interfaces" : /(^|,|enabled=)1/.test(String(config?.agent)) && "agent/network-get-interfaces";
	const { data } = useLoad<Interface[] | { result: Interface[] }>(g.status === "running" && source ? `${guestPath(g)}/${source}` : "", {}, 30);
	const all = (Array.isArray(data) ? data : (data?.result ?? [])).flatMap((i) => i["ip-addresses"]?.map((a) => a["ip-address"]) ?? [i.inet, i.inet6]);
	return all.filter((address) => address && !/^(127\.|::1|fe80:)/.test(address)).join(", ");
}

export function GuestSummary({ of: g }: { of: Resource }) {
	const addresses = useAddresses(g);
	const reasons = usePlacement(!!g.hastate && may("Sys.Audit"));
	return (
		<div class="cards">
			<section class="card">
				<h2>{t("state")}</h2>
				<Meter label={t("cpu")} part={isUp(g) ? g.cpu : 0} whole={1} share />
				{!hidesMemory(g) && <Meter label={t("memory")} part={isUp(g) ? g.mem : 0} whole={g.maxmem} />}
				<Facts
					of={{
						[t("memory")]: hidesMemory(g) ? t("useUnknown", bytes(g.maxmem)) : "",
						[t("uptime")]: span(g.uptime),
						[t("cores")]: g.maxcpu ?? "–",
						[t("disk")]: bytes(g.maxdisk),
						[t("hostMemory")]: g.memhost && isUp(g) ? bytes(g.memhost) : "",
						[t("address")]: addresses || "–",
						[t("pool")]: g.pool,
						[t("highAvailability")]: g.hastate && word(g.hastate),
						[t("whyThere")]: reasons[serviceID(g)],
					}}
				/>
			</section>
			<Description at={`${guestMethod(g)}/config`} of={g} needs="VM.Config.Options" />
			<Graphs path={`${guestPath(g)}/rrddata`} />
		</div>
	);
}

// The heading and the summary of a guest: what it takes of its node, its addresses, its notes.

import { addressesIn, type Interfaces, interfacesPath } from "../addresses";
import { clone, hidesMemory, migration, otherOffers, powerOffers, useHasSnapshots } from "../guest";
import { bytes, span } from "../numbers";
import { Buttons, MenuButton } from "../parts/actions";
import { Description } from "../parts/description";
import { Facts } from "../parts/facts";
import { lazy } from "../parts/lazy";
import { useLoad } from "../parts/load";
import { Heading, haState, Meter } from "../parts/state";
import { Complaints, configFile, usePlacement, useStatus } from "../parts/status";
import { useUnprotected } from "../problems";
import { may } from "../rights";
import { guestMethod, guestPath, isUp, type Resource, serviceID } from "../store";
import { t, word } from "../texts";
import { ImageCard, OutputCard } from "./guest-image";

const Graphs = lazy(() => import("../parts/graph"), "Graphs");

export function GuestHead({ of: g }: { of: Resource }) {
	const cloning = !!g.template && !g.unreachable && may("VM.Clone", g) && { name: t("clone"), main: true, act: () => clone(g) };
	return (
		<Heading of={g}>
			<Buttons of={[...powerOffers([g], true), cloning, migration(g)]} />
			<MenuButton name={t("more")} of={otherOffers(g, useHasSnapshots(g))} />
		</Heading>
	);
}

/** The addresses that a container has, or that the agent in a VM reports. */
function useAddresses(g: Resource): string {
	const config = useLoad<{ agent?: string }>(g.type === "qemu" ? `${guestPath(g)}/config` : "").data;
	return addressesIn(useLoad<Interfaces>(interfacesPath(g, /(^|enabled=)1/.test(String(config?.agent))), {}, 30).data).join(", ");
}

function Unprotected({ of: g }: { of: Resource }) {
	const problem = useUnprotected()?.find((p) => !p.vmid || p.vmid === g.vmid);
	return problem ? <p class="alert warn across">{problem.text}</p> : null;
}

export function GuestSummary({ of: g }: { of: Resource }) {
	const addresses = useAddresses(g);
	const reasons = usePlacement(!!g.hastate && may("Sys.Audit"));
	const status = useStatus(configFile(g), 30);
	const warnings = (status?.facts ?? []).filter((f) => f.key === "warning").map((f) => ({ reason: f.value }));
	const notes = [...(status?.pending ?? []), ...warnings];
	return (
		<div class="cards">
			{g.hastate && <Unprotected of={g} />}
			{!!(status?.errors?.length || notes.length) && (
				<div class="stack across">
					<Complaints of={status?.errors} />
					<Complaints of={notes} mild />
				</div>
			)}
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
						[t("highAvailability")]: g.hastate && word(haState(g.hastate)),
						[t("whyThere")]: reasons[serviceID(g)],
					}}
				/>
			</section>
			<ImageCard of={g} status={status} />
			<Description at={`${guestMethod(g)}/config`} of={g} needs="VM.Config.Options" />
			{g.type === "lxc" && may("VM.Console", g) && <OutputCard of={g} />}
			<Graphs path={`${guestPath(g)}/rrddata`} />
		</div>
	);
}

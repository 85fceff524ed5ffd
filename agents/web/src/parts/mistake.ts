// What is wrong with the value of a field, while it is typed. The node judges the value, and the page words the answer.

import { useContext, useEffect, useMemo, useRef, useState } from "preact/hooks";
import { mistakeIn, plainly } from "../api";
import { bytes } from "../numbers";
import { guestOf, nameOf, snapshot } from "../store";
import { hintFor, t } from "../texts";
import { FormSubject } from "./choices";

/** How long the typing pauses before the node is asked, in milliseconds. */
const pause = 500;

function adviceOn({ reason, format, character }: { reason: string; format?: string; character?: string }): string {
	const leaveOut = character && (character.trim() ? t("leaveOutCharacter", character) : t("leaveOutSpaces"));
	return hintFor(format) ?? (leaveOut || plainly(reason));
}

/** The text to show at a field. A refusal of the whole form counts until the value changes. An empty value is not checked. */
export function useMistake(name: string, value: string, refusal: string | undefined, isChecked: boolean): string | undefined {
	const { method } = useContext(FormSubject);
	const [found, setFound] = useState<string>();
	const first = useRef(value).current;
	const refusedValue = useMemo(() => value, [refusal]);
	useEffect(() => {
		if (!method || !isChecked || !value || (value === first && !refusal)) return setFound(undefined);
		const stale = new AbortController();
		const check = async () => {
			const mistake = await mistakeIn(method, name, value, stale.signal).catch(() => null); // sending the form checks it again
			if (!stale.signal.aborted) setFound(mistake ? adviceOn(mistake) : undefined);
		};
		const timer = setTimeout(check, refusal || found ? 0 : pause);
		return () => {
			clearTimeout(timer);
			stale.abort();
		};
	}, [method, name, value, refusal]);
	return found ?? (value === refusedValue ? refusal : undefined);
}

/** Names the guest that has the ID which a new one is to get. The node refuses that of a guest which the user cannot see. */
export function takenID(method: string | undefined, name: string, value: string): string | undefined {
	const isNewID = name === "newid" || (name === "vmid" && /^POST \/nodes\/\{node\}\/(qemu|lxc)$/.test(method ?? ""));
	const owner = isNewID && /^\d+$/.test(value) && !document.querySelector("form[aria-busy=true]") ? guestOf(value) : undefined;
	return owner && t("idIsTaken", nameOf(owner));
}

/** Warns of an IPv4 gateway outside the guest's network. That is allowed, because some providers route so. */
export function gatewayWarning(gateway: string, cidr: string): string | undefined {
	const [address = "", prefix] = cidr.split("/");
	if (!prefix || ![gateway, address].every((ip) => /^(\d+\.){3}\d+$/.test(ip))) return;
	const networkOf = (ip: string) => Math.floor(ip.split(".").reduce((n, part) => 256 * n + Number(part), 0) / 2 ** (32 - Number(prefix)));
	return networkOf(gateway) === networkOf(address) ? undefined : t("gatewayOutside", cidr);
}

/** Warns of more memory than a node has. That is allowed, because the guest may be meant for another node. */
export function memoryWarning(mebibytes: string, node?: string): string | undefined {
	const there = snapshot().resources?.find((r) => r.type === "node" && r.node === node)?.maxmem;
	const wanted = Number(mebibytes) * 2 ** 20;
	return there && wanted > there ? t("moreMemoryThanNode", bytes(wanted), node ?? "", bytes(there)) : undefined;
}

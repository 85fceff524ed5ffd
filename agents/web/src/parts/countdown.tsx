// A change that is rolled back unless somebody confirms it in time.

import { useEffect, useState } from "preact/hooks";
import { span } from "../numbers";
import { t } from "../texts";
import { Buttons } from "./actions";
import { run } from "./task";

/** Deadline is by the browser's clock, in seconds. Confirm and rollback are the paths of those methods. */
export function Countdown({ what, deadline, confirm, rollback }: { what: string; deadline: number; confirm: string; rollback: string }) {
	const [, redraw] = useState({});
	useEffect(() => {
		const timer = setInterval(() => redraw({}), 1000);
		return () => clearInterval(timer);
	}, []);
	const offers = [
		{ name: t("keepChange"), main: true, act: () => run(what, "POST", confirm) },
		{ name: t("rollback"), act: () => run(what, "POST", rollback) },
	];
	return (
		<p class="alert warn bar">
			<b>{what}</b> <span role="timer">{t("rollsBackIn", span(Math.max(1, deadline - Date.now() / 1000)))}</span>
			<span class="buttons">
				<Buttons of={offers} />
			</span>
		</p>
	);
}

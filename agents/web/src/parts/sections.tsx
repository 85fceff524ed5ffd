// The sections of a view that has several, of which one shows: #/permissions/users.

import type { ComponentType, JSX } from "preact";
import { link, useRoute } from "../router";
import { type Text, t } from "../texts";

/** The first section shows unless the address names another one. Each gets the same props. */
export function Sections({ at, of, props }: { at: string; of: Partial<Record<Text, (props: never) => JSX.Element>>; props?: object }) {
	const names = Object.keys(of) as Text[];
	const wanted = useRoute()[1];
	const current = names.find((name) => name === wanted) ?? (names[0] as Text);
	const Shown = of[current] as ComponentType;
	return (
		<>
			<nav class="sections" aria-label={t("sections")}>
				{names.map((name) => (
					<a key={name} href={link(at, name)} aria-current={name === current ? "page" : undefined}>
						{t(name)}
					</a>
				))}
			</nav>
			<Shown key={current} {...props} />
		</>
	);
}

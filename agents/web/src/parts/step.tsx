// One step of a guided job, such as the maintenance of a node.

import type { ComponentChildren } from "preact";
import { type Text, t } from "../texts";
import { Buttons, type Offers } from "./actions";

type Props = { number: number; name: Text; text: string; done?: boolean; offers: Offers; children?: ComponentChildren };

export const Step = ({ number, name, text, done, offers, children }: Props) => (
	<section class="card">
		<header class="bar">
			<h2 class={done ? "state good" : "state"}>{`${number}. ${t(name)}`}</h2>
			<span class="buttons">
				{children}
				<Buttons of={offers} about={t(name)} />
			</span>
		</header>
		<p class="quiet">{text}</p>
	</section>
);

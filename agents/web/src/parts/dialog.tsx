// Dialogs: the browser's own, which keeps the focus inside and closes by Escape.

import { type ComponentChildren, render } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { explain, type Refusal, refusal } from "../api";
import { t } from "../texts";

type Props = { title: string; children: ComponentChildren; close: () => void; wide?: boolean };

export function Dialog({ title, children, close, wide }: Props) {
	const own = useRef<HTMLDialogElement>(null);
	useLayoutEffect(() => {
		own.current?.showModal();
		own.current?.querySelector<HTMLElement>("form input, form select, form textarea, footer .main")?.focus();
	}, []);
	return (
		<dialog ref={own} class={wide ? "wide" : undefined} aria-label={title} onClose={close}>
			<header>
				<h2>{title}</h2>
				<button type="button" class="plain" aria-label={t("close")} onClick={() => own.current?.close()}>
					✕
				</button>
			</header>
			{children}
		</dialog>
	);
}

/** Shows a dialog above whatever there is, until it is closed. */
export function show(dialog: (close: () => void) => ComponentChildren) {
	const place = document.body.appendChild(document.createElement("div"));
	const before = document.activeElement;
	const close = () => {
		render(null, place);
		place.remove();
		if (before instanceof HTMLElement) before.focus();
	};
	render(dialog(close), place);
}

/** Shows a part of a view in a dialog. */
export const showPanel = (title: string, content: ComponentChildren) =>
	show((close) => (
		<Dialog title={title} close={close} wide>
			<div class="stack">{content}</div>
		</Dialog>
	));

type Asked = { title: string; text: string; verb: string; act: () => Promise<unknown>; more?: ComponentChildren };

/** Asks before something is done, and names what it is done to. */
export const confirm = (asked: Asked) => show((close) => <Question {...asked} close={close} />);

function Question({ title, text, verb, act, more, close }: Asked & { close: () => void }) {
	const { busy, failure, attempt } = useAttempt(close);
	return (
		<Dialog title={title} close={close}>
			<DialogForm verb={verb} bad busy={busy} failure={failure} send={() => attempt(act)} close={close}>
				<p>{text}</p>
				{more}
			</DialogForm>
		</Dialog>
	);
}

type FormProps = {
	/** What the button says that sends it. */
	verb: string;
	bad?: boolean;
	/** There is nothing to send. */
	off?: boolean;
	busy: boolean;
	failure?: Refusal;
	/** Fields that show their own reasons for a refusal. */
	fields?: string[];
	send: () => void;
	close: () => void;
	children: ComponentChildren;
};

/** What a dialog asks, above why it was refused and the buttons. */
export function DialogForm({ verb, bad, off, busy, failure, fields, send, close, children }: FormProps) {
	const own = useRef<HTMLFormElement>(null);
	useEffect(() => own.current?.querySelector(".wrong, .failure")?.scrollIntoView({ block: "center" }), [failure]);
	return (
		<form
			ref={own}
			onSubmit={(e) => {
				e.preventDefault();
				send();
			}}
		>
			{children}
			<Failure of={failure} fields={fields} />
			<footer>
				<button type="button" onClick={close}>
					{t("cancel")}
				</button>
				<button type="submit" class={bad ? "main bad" : "main"} disabled={busy || off}>
					{verb}
				</button>
			</footer>
		</form>
	);
}

/** Something that is tried and may be refused; what was typed stays. */
export function useAttempt(done?: () => void) {
	const [busy, setBusy] = useState(false);
	const [failure, setFailure] = useState<Refusal>();
	const attempt = async (what: () => Promise<unknown>) => {
		setBusy(true);
		setFailure(undefined);
		try {
			await what();
			done?.();
		} catch (e) {
			setFailure(refusal(e));
		}
		setBusy(false);
	};
	return { busy, failure, attempt };
}

/** Why something was refused. Reasons that belong to a field are shown there. */
export function Failure({ of, fields = [] }: { of?: Refusal; fields?: string[] }) {
	if (!of) return null;
	const others = Object.entries(of.errors).filter(([name]) => !fields.includes(name));
	return (
		<div class="failure" role="alert">
			{Object.keys(of.errors).length > 0 ? t("refused") : explain(of)}
			{others.map(([name, reason]) => (
				<div key={name}>
					{name}: {reason}
				</div>
			))}
		</div>
	);
}

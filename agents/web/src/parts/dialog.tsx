// Dialogs: the browser's own, which keeps the focus inside and closes by Escape.

import { type ComponentChildren, createContext, render } from "preact";
import { useContext, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { explain, type Refusal, refusal } from "../api";
import { link } from "../router";
import { t } from "../texts";

type Props = {
	title: string;
	children: ComponentChildren;
	close: () => void;
	wide?: boolean;
	/** The manual page about it: "qm.conf.5". */
	manual?: string;
	/** Its form has changes, also if nothing was typed. */
	filled?: boolean;
};

/** A dialog in which something was entered asks before Escape or ✕ closes it. */
export function Dialog({ title, children, close, wide, manual, filled }: Props) {
	const own = useRef<HTMLDialogElement>(null);
	const typed = useRef(false);
	const [asking, setAsking] = useState(false);
	useLayoutEffect(() => {
		own.current?.showModal();
		const first = (selector: string) => own.current?.querySelector<HTMLElement>(selector);
		(first("form :is(input, select, textarea):is(:enabled)") ?? first("footer .main"))?.focus();
	}, []);
	useEffect(() => void (asking && own.current?.querySelector(".alert.asks")?.scrollIntoView({ block: "nearest" })), [asking]);
	const leave = (e: Event) => {
		e.preventDefault();
		if (filled || typed.current) setAsking(true);
		else close();
	};
	const note = (e: Event) => {
		typed.current ||= (e.target as Element).matches("form :not([type=search])");
		setAsking(false);
	};
	return (
		<dialog
			ref={own}
			class={wide ? "wide" : undefined}
			aria-label={title}
			onClose={close}
			onCancel={(e) => e.target === own.current && leave(e)}
			onKeyDown={(e) => e.key === "Escape" && leave(e)}
			onInput={note}
		>
			<header>
				<h2>{title}</h2>
				{manual && (
					<a href={link("manual", manual)} target="_blank" rel="noreferrer">
						{t("manual")}
					</a>
				)}
				<button type="button" class="plain" aria-label={t("close")} onClick={leave}>
					✕
				</button>
			</header>
			{asking && (
				<p class="alert warn asks bar" role="alert">
					{t("unsavedEntries")}
					<span class="buttons">
						<button type="button" onClick={() => setAsking(false)}>
							{t("keepEditing")}
						</button>
						<button type="button" onClick={close}>
							{t("discard")}
						</button>
					</span>
				</p>
			)}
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

type Asked = {
	title: string;
	text: string;
	verb: string;
	act: () => Promise<unknown>;
	more?: ComponentChildren /** What has to be typed first, such as the VMID. */;
	proof?: string /** Nothing is lost by it. */;
	mild?: boolean;
};

/** Asks before something is done, and names what it is done to. */
export const confirm = (asked: Asked) => show((close) => <Question {...asked} close={close} />);

function Question({ title, text, verb, act, more, proof, mild, close }: Asked & { close: () => void }) {
	const { busy, failure, attempt } = useAttempt(close);
	return (
		<Dialog title={title} close={close}>
			<DialogForm verb={verb} bad={!mild} busy={busy} failure={failure} send={() => attempt(act)} close={close}>
				<p>{text}</p>
				{proof && <Proof of={proof} />}
				{more}
			</DialogForm>
		</Dialog>
	);
}

/** A field that keeps its form from being sent until a name is typed into it. */
export const Proof = ({ of }: { of: string }) => (
	<label class="field">
		{t("typeToConfirm", of)}
		<input name="proof" required autocomplete="off" pattern={of.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")} title={of} />
	</label>
);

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
	label?: (name: string) => string;
	/** Another way to end the dialog. */
	other?: { name: string; off?: boolean; act: () => void };
	send: () => void;
	close: () => void;
	children: ComponentChildren;
};

/** Changes the number of obstacles in the open form. */
const CountObstacles = createContext((_by: number) => {});

/** A reason for which the node would refuse a form. The form cannot be sent while it is shown. A mild one passes by itself. */
export function Obstacle({ children, mild }: { children: string; mild?: boolean }) {
	const count = useContext(CountObstacles);
	useLayoutEffect(() => {
		count(1);
		return () => count(-1);
	}, []);
	return <p class={mild ? "quiet" : "failure"}>{children}</p>;
}

/** What a dialog asks, above why it was refused and the buttons. */
export function DialogForm({ verb, bad, off, busy, failure, fields, label, other, send, close, children }: FormProps) {
	const own = useRef<HTMLFormElement>(null);
	const [obstacles, setObstacles] = useState(0);
	const [count] = useState(() => (by: number) => setObstacles((n) => n + by));
	useEffect(() => own.current?.querySelector(".wrong, .failure")?.scrollIntoView({ block: "center" }), [failure]);
	return (
		<form
			ref={own}
			aria-busy={busy}
			onSubmit={(e) => {
				e.preventDefault();
				send();
			}}
		>
			<CountObstacles.Provider value={count}>{children}</CountObstacles.Provider>
			<Failure of={failure} fields={fields} label={label} />
			<footer>
				<button type="button" onClick={close}>
					{t("cancel")}
				</button>
				{other && (
					<button type="button" disabled={other.off} onClick={other.act}>
						{other.name}
					</button>
				)}
				<button type="submit" class={bad ? "main bad" : "main"} disabled={busy || off || obstacles > 0}>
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
export function Failure({ of, fields = [], label = String }: { of?: Refusal; fields?: string[]; label?: (name: string) => string }) {
	if (!of) return null;
	const others = Object.entries(of.errors).filter(([name]) => !fields.includes(name));
	return (
		<div class="failure" role="alert">
			{Object.keys(of.errors).length > 0 ? t("refused") : explain(of)}
			{others.map(([name, reason]) => (
				<div key={name}>
					{label(name)}: {reason}
				</div>
			))}
		</div>
	);
}

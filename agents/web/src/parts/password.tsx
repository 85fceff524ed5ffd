// A new password, which is typed twice.

import { t } from "../texts";
import { Setting, type Typed, useEditor } from "./form";

export function NewPassword({ name = "password", label, help }: { name?: string; label?: string; help?: string }) {
	const { values, before } = useEditor();
	return (
		<>
			<Setting name={name} label={label} help={help ?? ""} />
			<Setting name="password-again" label={t("repeatPassword")} rule={{}} required={!!values[name] && values[name] !== before[name]} />
		</>
	);
}

/** The check of a form with a NewPassword. Stored is what the form has got in the place of the present password. */
export function checkPassword(values: Typed, name = "password", stored = "") {
	const typed = values[name] === stored ? "" : (values[name] ?? "");
	return { "password-again": typed !== (values["password-again"] ?? "") && t("passwordsDiffer") };
}

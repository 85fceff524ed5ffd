// What the loss of a node would do to the quorum, the guests and the jobs.

import { useState } from "preact/hooks";
import { type Outcome, PlanOf } from "../parts/changes";
import { choice } from "../parts/choices";
import { Failure } from "../parts/dialog";
import { Field } from "../parts/field";
import { once, useLoad } from "../parts/load";
import { onlineNodes } from "../store";
import { t } from "../texts";

export function FailurePlan() {
	const [node, setNode] = useState(onlineNodes()[0] ?? "");
	const { data, failure } = useLoad<Outcome["plan"]>("/etcpve/plan/failure", { node }, once);
	return (
		<>
			<Field name="node" rule={{}} help={t("failurePlanHelp")} choices={{ node: onlineNodes().map((name) => choice(name)) }} value={node} set={setNode} />
			<Failure of={failure} />
			{data && <PlanOf plan={data} none="nothingIsAffected" />}
		</>
	);
}

// Schedules of jobs.

import { moment } from "../numbers";
import { labelOf } from "../texts";
import { once, useLoad } from "./load";

/** The next times of a schedule, while it is typed. */
export function NextRuns({ schedule }: { schedule?: string }) {
	const { data, failure } = useLoad<{ timestamp: number }[]>(schedule ? "/cluster/jobs/schedule-analyze" : "", { schedule, iterations: 2 }, once);
	return (
		<small>
			{labelOf("next-run")}: {data?.map((one) => moment(one.timestamp)).join(" · ") ?? failure?.errors.schedule ?? "–"}
		</small>
	);
}

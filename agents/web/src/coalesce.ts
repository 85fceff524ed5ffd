// Merging of requests: a burst of changes costs two requests, not one for each change.

/** The least time between the end of a run and the next, in milliseconds. */
const rest = 50;

/** Returns a function that runs the job at once, or once more after the run that is under way. The job must not throw. */
export function coalesce(job: () => Promise<void>): () => void {
	let running = false;
	let wanted = false;
	return async () => {
		wanted = true;
		if (running) return;
		running = true;
		while (wanted) {
			wanted = false;
			await job();
			await new Promise((done) => setTimeout(done, rest));
		}
		running = false;
	};
}

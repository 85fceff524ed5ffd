package main

// Go's runtime has a thread that looks after the others. It naps for 20 µs at a time as long
// as anything runs, and in a save something always does: with the 50 µs that the kernel adds to
// each nap it took a quarter of the processor time. So 1 ms is added. That is also how much
// longer others may wait for the processor of one who waits for the disk; with more, saves
// cost no less. A thread has this from the one that makes it, and that one
// is made before Go's first function runs.

// #include <sys/prctl.h>
//
// __attribute__((constructor)) static void take_longer_naps(void) {
// 	prctl(PR_SET_TIMERSLACK, 1000000UL, 0UL, 0UL, 0UL);
// }
import "C"

// A layer over SQLite's own file access that gathers what is written to a write-ahead log.
//
// SQLite writes the head and the page of each frame with a call of the kernel each, and
// frames are small here: a save took a dozen calls, a large file thousands. Here they are
// kept until the log is synced, which every transaction ends with, or read, or anything
// else is done to it. Then one call writes them all. What was not synced was promised to
// nobody, so a crash loses nothing more. Other files are left to SQLite.
//
// A sync that makes a file longer also writes its inode, and on most file systems a journal.
// So the log grows in steps, by zeros, which are no frame to SQLite, and is synced without
// its times: most saves then cost the disk one write.

#include <fcntl.h>
#include <unistd.h>
#include <stdlib.h>
#include <string.h>
#include <pthread.h>

// The parts of SQLite's interface that are used, as its documentation of VFS has them.
typedef long long offset_t;
typedef struct sqlite3_file { const struct sqlite3_io_methods *methods; } sqlite3_file;
typedef struct sqlite3_io_methods {
	int version;
	int (*close)(sqlite3_file *);
	int (*read)(sqlite3_file *, void *, int, offset_t);
	int (*write)(sqlite3_file *, const void *, int, offset_t);
	int (*truncate)(sqlite3_file *, offset_t);
	int (*sync)(sqlite3_file *, int);
	int (*size)(sqlite3_file *, offset_t *);
	int (*lock)(sqlite3_file *, int);
	int (*unlock)(sqlite3_file *, int);
	int (*reserved)(sqlite3_file *, int *);
	int (*control)(sqlite3_file *, int, void *);
	int (*sector)(sqlite3_file *);
	int (*device)(sqlite3_file *);
} sqlite3_io_methods;
typedef struct sqlite3_vfs {
	int version, file_size, longest_path;
	struct sqlite3_vfs *next;
	const char *name;
	void *data;
	int (*open)(struct sqlite3_vfs *, const char *, sqlite3_file *, int, int *);
	void *others[15]; // of version 3
} sqlite3_vfs;
enum { ok = 0, no_memory = 7, not_synced = 10 | 4 << 8, is_log = 0x00080000 };

// Both are in the same program, but not in the part of it that is linked to try this one.
extern sqlite3_vfs *sqlite3_vfs_find(const char *) __attribute__((weak));
extern int sqlite3_vfs_register(sqlite3_vfs *, int) __attribute__((weak));

enum { room = 64 << 10 };

// A gathering is an open log. SQLite's own file follows it in memory.
typedef struct gathering {
	sqlite3_file file;
	char *waiting;
	int length;
	offset_t at;
	offset_t end; // up to which the file is known to reach
	int fd;       // for syncs; SQLite holds no lock on a log that closing it would end
	int synced;   // by SQLite once, which covers the directory
} gathering;

static sqlite3_vfs layer, *below;

static sqlite3_file *own(sqlite3_file *f) { return (sqlite3_file *)((gathering *)f + 1); }

// grow lets the file reach beyond a place that was written. Only the writer calls it, and a
// disk without room for it is no error.
static void grow(sqlite3_file *f, offset_t beyond) {
	static const char zeros[room];
	gathering *g = (gathering *)f;
	if (beyond < g->end || own(f)->methods->size(own(f), &g->end) || beyond < g->end) return;
	if (!own(f)->methods->write(own(f), zeros, room, g->end)) g->end += room;
}

// flush writes what waits. If that fails, the transaction does.
static int flush(sqlite3_file *f) {
	gathering *g = (gathering *)f;
	int length = g->length;
	g->length = 0;
	return length ? own(f)->methods->write(own(f), g->waiting, length, g->at) : ok;
}

static int log_write(sqlite3_file *f, const void *data, int length, offset_t at) {
	gathering *g = (gathering *)f;
	if (g->length && (at != g->at + g->length || g->length + length > room)) {
		int result = flush(f);
		if (result) return result;
	}
	if (length > room) return own(f)->methods->write(own(f), data, length, at);
	if (!g->length) g->at = at;
	memcpy(g->waiting + g->length, data, length);
	g->length += length;
	return ok;
}

#define AFTER_FLUSH(call) do { int result = flush(f); return result ? result : own(f)->methods->call; } while (0)

static int log_read(sqlite3_file *f, void *to, int length, offset_t at) { AFTER_FLUSH(read(own(f), to, length, at)); }
static int log_size(sqlite3_file *f, offset_t *size) { AFTER_FLUSH(size(own(f), size)); }
static int log_lock(sqlite3_file *f, int kind) { AFTER_FLUSH(lock(own(f), kind)); }
static int log_unlock(sqlite3_file *f, int kind) { AFTER_FLUSH(unlock(own(f), kind)); }
static int log_reserved(sqlite3_file *f, int *is) { AFTER_FLUSH(reserved(own(f), is)); }
static int log_control(sqlite3_file *f, int op, void *arg) { AFTER_FLUSH(control(own(f), op, arg)); }
static int log_sector(sqlite3_file *f) { return own(f)->methods->sector(own(f)); }
static int log_device(sqlite3_file *f) { return own(f)->methods->device(own(f)); }

static int log_truncate(sqlite3_file *f, offset_t size) {
	((gathering *)f)->end = 0;
	AFTER_FLUSH(truncate(own(f), size));
}

static int log_sync(sqlite3_file *f, int flags) {
	gathering *g = (gathering *)f;
	int length = g->length, result = flush(f);
	if (result) return result;
	if (g->synced && g->fd >= 0) {
		if (length && length < room / 8) grow(f, g->at + length);
		return fdatasync(g->fd) ? not_synced : ok;
	}
	result = own(f)->methods->sync(own(f), flags);
	g->synced = !result;
	return result;
}

static int log_close(sqlite3_file *f) {
	int flushed = flush(f), closed = own(f)->methods->close(own(f));
	gathering *g = (gathering *)f;
	if (g->fd >= 0) close(g->fd);
	free(g->waiting);
	return flushed ? flushed : closed;
}

static const sqlite3_io_methods log_methods = {
	1, log_close, log_read, log_write, log_truncate, log_sync, log_size, log_lock, log_unlock, log_reserved, log_control, log_sector, log_device,
};

static int layer_open(sqlite3_vfs *v, const char *name, sqlite3_file *f, int flags, int *got) {
	(void)v;
	if (!(flags & is_log)) return below->open(below, name, f, flags, got);
	gathering *g = (gathering *)f;
	memset(g, 0, sizeof *g);
	if (!(g->waiting = malloc(room))) return no_memory;
	int result = below->open(below, name, own(f), flags, got);
	if (result) {
		free(g->waiting);
		return result;
	}
	g->fd = open(name, O_RDONLY | O_CLOEXEC);
	f->methods = &log_methods;
	return ok;
}

static void make_layer(void) {
	below = sqlite3_vfs_find(0);
	layer = *below;
	layer.next = 0;
	layer.name = "gather";
	layer.file_size = sizeof(gathering) + below->file_size;
	layer.open = layer_open;
	sqlite3_vfs_register(&layer, 0);
}

void gather(void) {
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, make_layer);
}

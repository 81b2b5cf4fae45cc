package iouring

import (
	"sync"

	"drover/internal/linux/bpf"
)

// fields reads the kernel's objects behind rings. testenv/statelist classes the fields that it does not read.
type fields struct {
	descriptors, threads *bpf.Reader

	inode, flags, sqEntries, cqEntries, submitted, completed, user, charged bpf.Field
	// extra counts the completions that no request accounts for. Linux has it until 6.15.
	extra    bpf.Field
	hasExtra bool
	uses     []use

	// A thread takes references for requests in batches. All of them are in its cache unless a request is in flight.
	references, cachedReferences bpf.Field
	registeredRings              []bpf.Field
}

// use is a feature that a ring uses if one of the fields is not zero.
type use struct {
	what   string
	fields []bpf.Field
}

// loaded loads the programs once, which takes tens of milliseconds.
var loaded = sync.OnceValues(func() (f *fields, err error) {
	const ctx, tctx = "io_ring_ctx", "io_uring_task"
	descriptors, file := bpf.NewLayout(bpf.Descriptors)
	threads, task := descriptors.Another(bpf.Threads)
	ring, ofThread := file.Follow("file", "private_data"), task.Follow("task_struct", "io_uring")
	optional := func(names ...string) (all []bpf.Field) {
		for _, name := range names {
			all = append(all, ring.Optional(ctx, name))
		}
		return all
	}
	one := func(field bpf.Field) []bpf.Field { return []bpf.Field{field} }
	f = &fields{
		inode: file.Follow("file", "f_inode").Field("inode", "i_ino"),
		flags: ring.Field(ctx, "flags"), sqEntries: ring.Field(ctx, "sq_entries"), cqEntries: ring.Field(ctx, "cq_entries"),
		submitted: ring.Field(ctx, "cached_sq_head"), completed: ring.Field(ctx, "cached_cq_tail"),
		charged: ring.Field(ctx, "user"), user: ring.Follow(ctx, "user").Field("user_struct", "uid.val"),
		extra: ring.Optional(ctx, "cq_extra"), hasExtra: descriptors.Has(ctx, "cq_extra"),
		uses: []use{
			{"registered files", one(ring.Field(ctx, "file_table.data.nr", "nr_user_files"))},
			{"registered buffers", one(ring.Field(ctx, "buf_table.nr", "nr_user_bufs"))},
			{"provided buffers", optional("io_bl", "io_bl_xa.xa_head", "zcrx_ctxs.xa_head")},
			{"a registered eventfd", one(ring.Field(ctx, "io_ev_fd"))},
			{"registered credentials", one(ring.Field(ctx, "personalities.xa_head"))},
			{"restrictions", optional("restrictions.registered", "restrictions.op_registered", "restrictions.reg_registered", "restrictions.bpf_filters")},
			{"limits for its workers", ring.Array(ctx, "iowq_limits", 2, 4)},
			{"a registered region", optional("param_region.ptr")},
			{"a BPF program", optional("bpf_ops")},
			{"an entry in an epoll file", one(file.Field("file", "f_ep"))},
		},
		references: ofThread.Field(tctx, "inflight.count"), cachedReferences: ofThread.Field(tctx, "cached_refs"),
		registeredRings: ofThread.Array(tctx, "registered_rings", 16, 8),
	}
	if descriptors.Has(ctx, "clockid") {
		f.uses = append(f.uses, use{"a clock of its own", one(ring.Field(ctx, "clock_offset"))})
	}
	if f.threads, err = threads.Load(); err != nil {
		return nil, err
	}
	f.descriptors, err = descriptors.Load()
	return f, err
})

package repository

import (
	"context"

	"drover/internal/errs"
)

// Export passes every object to send as it is stored, the snapshots after their packs. read returns the content.
func (r *Repository) Export(ctx context.Context, send func(o Object, read func() ([]byte, error)) error) error {
	keys, err := r.list(ctx, "")
	if err != nil {
		return err
	}
	for _, l := range keys {
		for _, o := range l.all() {
			if err := send(o, func() ([]byte, error) { return r.get(ctx, o.Name, 0, min(o.Size, MostObject)) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// Import stores an object that another repository exports. It calls read only if the object is missing here, or damaged.
// Nothing may be pruned between the first object and the last.
func (r *Repository) Import(ctx context.Context, o Object, read func() ([]byte, error)) error {
	_, dir, _, ok := parts(o.Name)
	if !ok || dir == damagedDir || o.Size < 0 || o.Size > MostObject {
		return errs.New(errs.Invalid, "%q of %d bytes is no object of a repository", o.Name, o.Size)
	}
	good := func(data []byte) bool {
		if dir == packsDir {
			return whole(o.Name, data)
		}
		_, err := r.parseHeader(o.Name, data)
		_, ok := undigested(data[min(headLength(data), int64(len(data))):])
		return err == nil && ok
	}
	if has, err := r.store.Get(ctx, o.Name, 0, o.Size+1); err == nil && good(has) {
		return nil
	}
	data, err := read()
	if err != nil {
		return err
	}
	if dir == packsDir && !good(data) { // the rest of its blocks may be the only ones
		if err := r.store.Put(ctx, markOf(o.Name), nil); err != nil {
			return err
		}
	}
	return r.store.Put(ctx, o.Name, data)
}

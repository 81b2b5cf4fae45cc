package transfer

// Content refers to consecutive pages of a stream's store, or to zero pages. Pages passed to a PageWriter never change
// and stay valid until Receiver.Close, even if the stream has ended or failed.
type Content struct {
	store *Store
	first uint32 // first slot; 0 means that all pages are zero
	pages int
}

// Pages returns the number of pages, from 1 to MaxRun.
func (c Content) Pages() int { return c.pages }

// Offset returns the byte offset in the store's files (Store.Files). ok is false for zero pages, which are not stored.
func (c Content) Offset() (at uint64, ok bool) { return uint64(c.first) * PageSize, c.first != 0 }

// Bytes returns the pages, which must not be modified. Call it only within the callback that received c. The result is
// valid until the next call.
func (c Content) Bytes() ([]byte, error) {
	if c.first == 0 {
		return zeros[:c.pages*PageSize], nil
	}
	return c.store.run(c.first, c.pages)
}

// Digest returns the digest of one page. Within a stream, equal digests mean equal pages, and a zero page has the zero
// Digest. Call it only where Bytes is allowed.
func (c Content) Digest(page int) Digest {
	if c.first == 0 {
		return zeroDigest
	}
	return c.store.digest(c.first + uint32(page))
}

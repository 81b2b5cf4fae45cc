package s3model

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Choice selects objects. nil selects all.
type Choice func(Object) bool

// Packs selects the objects that hold the blocks of restore points.
func Packs(o Object) bool { return strings.Contains(o.Key, "/packs/") }

// Points selects the objects that describe restore points.
func Points(o Object) bool { return strings.Contains(o.Key, "/points/") }

// Request is a kind of request.
type Request string

const (
	Read   Request = http.MethodGet
	Write  Request = http.MethodPut
	Delete Request = http.MethodDelete
	List   Request = "LIST"
)

// Fault is an error with which the bucket answers some requests.
type Fault struct {
	Status int
	Code   string  // S3's name of the error
	Of     Request // "" for every kind
	For    Choice  // a list counts as an object without a key
	Spares int     // how many of those requests succeed first
}

// Denied returns the answer of a bucket whose policy or keys have changed.
func Denied() Fault { return Fault{Status: http.StatusForbidden, Code: "AccessDenied"} }

// Throttled returns the answer of a bucket that gets too many requests.
func Throttled() Fault { return Fault{Status: http.StatusTooManyRequests, Code: "TooManyRequests"} }

// Broken returns the answer of a server that has failed.
func Broken() Fault { return Fault{Status: http.StatusInternalServerError, Code: "InternalError"} }

// Reading limits a fault to the reads of some objects.
func (f Fault) Reading(which Choice) Fault {
	f.Of, f.For = Read, which
	return f
}

// Fail makes the bucket answer with an error until Heal is called.
func (b *Bucket) Fail(f Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = append(b.faults, &f)
}

func (b *Bucket) faultLocked(request Request, o Object) *Fault {
	for _, f := range b.faults {
		if f.Of != "" && f.Of != request || f.For != nil && !f.For(o) {
			continue
		}
		if f.Spares == 0 {
			return f
		}
		f.Spares--
	}
	return nil
}

// Archive does what a lifecycle rule does to the chosen objects that exist now, and returns them. They are listed in the
// class GLACIER, and a read gives 403 InvalidObjectState.
func (b *Bucket) Archive(which Choice) []Object {
	return b.change(which, func(_ string, o *stored) { o.class, o.archived = "GLACIER", true })
}

// ArchiveUnlisted is Archive without a sign in the list, as in the archive tiers of Amazon's Intelligent-Tiering.
func (b *Bucket) ArchiveUnlisted(which Choice) []Object {
	return b.change(which, func(_ string, o *stored) { o.archived = true })
}

// Lose removes the chosen objects, and returns them.
func (b *Bucket) Lose(which Choice) []Object {
	return b.change(which, func(key string, _ *stored) { delete(b.objects, key) })
}

// SayVersioned makes the bucket say that it keeps versions, and that its lifecycle has some rules, given as XML or "". It
// keeps none all the same.
func (b *Bucket) SayVersioned(rules string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.settings = map[string]string{"versioning": "<Status>Enabled</Status>", "lifecycle": rules}
}

// Heal ends all faults, and restores the archived objects, which keep their class. Lost objects stay lost.
func (b *Bucket) Heal() {
	b.change(nil, func(_ string, o *stored) { o.archived = false })
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = nil
}

func (b *Bucket) change(which Choice, do func(key string, o *stored)) (chosen []Object) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(b.objects)) {
		if o := (Object{key, len(b.objects[key].data)}); which == nil || which(o) {
			chosen = append(chosen, o)
			do(key, b.objects[key])
		}
	}
	return chosen
}

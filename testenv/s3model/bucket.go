// Package s3model is one S3 bucket in a test's memory, which misbehaves when the test says so. It knows the requests
// that drover makes, in path style, and checks no signature. Start with Serve; faults.go has the misbehaviour.
package s3model

import (
	"crypto/md5"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// pageSize is small, so that every list has several pages.
const pageSize = 20

// Bucket is a bucket with its server. All methods may be called from several goroutines.
type Bucket struct {
	name, address string
	server        *http.Server

	mu      sync.Mutex
	objects map[string]*stored
	faults  []*Fault
	sent    int64
	// settings has the documents of the versioning and of the lifecycle, by the query that asks for each.
	settings map[string]string
}

type stored struct {
	data     []byte // never changed in place
	tag      string
	written  time.Time
	class    string
	archived bool
}

// Object describes a stored object.
type Object struct {
	Key  string
	Size int
}

// Serve answers for an empty bucket on a listener, such as one of a test host, until Close is called.
func Serve(on net.Listener, name string) *Bucket {
	b := &Bucket{name: name, address: on.Addr().String(), objects: map[string]*stored{}}
	b.server = &http.Server{Handler: http.HandlerFunc(b.answer), ReadHeaderTimeout: time.Minute}
	go b.server.Serve(on) //nolint:errcheck // it ends with Close
	return b
}

// Close ends the server and its connections.
func (b *Bucket) Close() error { return b.server.Close() }

// Target returns the off-site target for a prefix in the bucket.
func (b *Bucket) Target(prefix string) string { return "s3://" + b.name + "/" + prefix }

// Credentials returns what a worker's offsite.yaml needs for the bucket.
func (b *Bucket) Credentials() []byte {
	return fmt.Appendf(nil, "%s:\n  endpoint: http://%s\n  access_key: model\n  secret_key: only-for-tests\n", b.name, b.address)
}

// Objects returns the chosen objects, sorted by key.
func (b *Bucket) Objects(which Choice) []Object { return b.change(which, func(string, *stored) {}) }

// Sent returns how many bytes of objects have been read from the bucket.
func (b *Bucket) Sent() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sent
}

// reply is an answer, which is written once the bucket is unlocked.
type reply struct {
	status int
	body   []byte
}

func document(status int, v any) reply {
	text, err := xml.Marshal(v)
	if err != nil {
		panic(err)
	}
	return reply{status, text}
}

func refusal(status int, code string) reply {
	type Error struct{ Code, Message string }
	return document(status, Error{code, "the model answers " + code})
}

func (b *Bucket) answer(w http.ResponseWriter, r *http.Request) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client has gone, and its object is not stored
	}
	out := b.decide(r, content, w.Header())
	w.Header().Set("Content-Length", strconv.Itoa(len(out.body)))
	w.WriteHeader(out.status)
	_, _ = w.Write(out.body) // the client may have gone
}

func (b *Bucket) decide(r *http.Request, content []byte, header http.Header) reply {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	query, request := r.URL.Query(), Request(r.Method)
	switch {
	case name != b.name:
		return refusal(http.StatusNotFound, "NoSuchBucket")
	case query.Has("location"):
		return reply{http.StatusOK, []byte("<LocationConstraint/>")}
	case query.Has("versioning"):
		return reply{http.StatusOK, []byte("<VersioningConfiguration>" + b.settings["versioning"] + "</VersioningConfiguration>")}
	case query.Has("lifecycle") && b.settings["lifecycle"] == "":
		return refusal(http.StatusNotFound, "NoSuchLifecycleConfiguration")
	case query.Has("lifecycle"):
		return reply{http.StatusOK, []byte("<LifecycleConfiguration>" + b.settings["lifecycle"] + "</LifecycleConfiguration>")}
	case key == "" && query.Has("list-type"):
		request = List
	case key == "":
		return refusal(http.StatusNotImplemented, "NotImplemented")
	}
	o, subject := b.objects[key], Object{key, len(content)}
	if o != nil && request != Write {
		subject.Size = len(o.data)
	}
	if f := b.faultLocked(request, subject); f != nil {
		return refusal(f.Status, f.Code)
	}
	switch request {
	case List:
		return b.listLocked(query.Get("prefix"), query.Get("continuation-token"))
	case Read:
		return b.readLocked(o, r.Header.Get("Range"), header)
	case Write:
		sum := md5.Sum(content)
		b.objects[key] = &stored{data: content, tag: `"` + hex.EncodeToString(sum[:]) + `"`, written: time.Now().UTC(), class: "STANDARD"}
		header.Set("ETag", b.objects[key].tag)
		return reply{status: http.StatusOK}
	case Delete:
		delete(b.objects, key)
		return reply{status: http.StatusNoContent}
	}
	return refusal(http.StatusMethodNotAllowed, "MethodNotAllowed")
}

func (b *Bucket) readLocked(o *stored, byteRange string, header http.Header) reply {
	switch {
	case o == nil:
		return refusal(http.StatusNotFound, "NoSuchKey")
	case o.archived:
		return refusal(http.StatusForbidden, "InvalidObjectState")
	}
	out := reply{http.StatusOK, o.data}
	if byteRange != "" {
		var first, last int
		if _, err := fmt.Sscanf(byteRange, "bytes=%d-%d", &first, &last); err != nil || first < 0 || first > last || first >= len(o.data) {
			return refusal(http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
		}
		last = min(last, len(o.data)-1)
		header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, len(o.data)))
		out = reply{http.StatusPartialContent, o.data[first : last+1]}
	}
	header.Set("ETag", o.tag)
	header.Set("Last-Modified", o.written.Format(http.TimeFormat))
	b.sent += int64(len(out.body))
	return out
}

func (b *Bucket) listLocked(prefix, after string) reply {
	type entry struct {
		Key, ETag, StorageClass string
		Size                    int
		LastModified            time.Time
	}
	type ListBucketResult struct {
		IsTruncated           bool
		NextContinuationToken string `xml:",omitempty"`
		Contents              []entry
	}
	var page ListBucketResult
	for _, key := range slices.Sorted(maps.Keys(b.objects)) {
		if !strings.HasPrefix(key, prefix) || key <= after {
			continue
		}
		if len(page.Contents) == pageSize {
			page.IsTruncated, page.NextContinuationToken = true, page.Contents[pageSize-1].Key
			break
		}
		o := b.objects[key]
		page.Contents = append(page.Contents, entry{key, o.tag, o.class, len(o.data), o.written.Truncate(time.Millisecond)})
	}
	return document(http.StatusOK, page)
}

package repository

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"drover/internal/errs"
	"drover/testenv/s3model"
)

func modelBucket(t *testing.T) (*s3model.Bucket, ObjectStore) {
	t.Helper()
	on, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	model, file := s3model.Serve(on, "backups"), filepath.Join(t.TempDir(), "offsite.yaml")
	t.Cleanup(func() { model.Close() })
	if err := os.WriteFile(file, model.Credentials(), 0o600); err != nil {
		t.Fatal(err)
	}
	store, err := OpenStore(model.Target("drover"), "db", file)
	if err != nil {
		t.Fatal(err)
	}
	return model, store
}

func TestABucketKeepsTheContractOfAStore(t *testing.T) {
	model, store := modelBucket(t)
	ctx := t.Context()
	for i := range 45 {
		if err := store.Put(ctx, fmt.Sprintf("packs/%d", i), []byte("content")); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(store.Put(ctx, "empty", nil), store.Delete(ctx, "packs/0"), store.Delete(ctx, "packs/0")); err != nil {
		t.Fatal(err)
	}
	if all, err := store.List(ctx, "packs"); err != nil || len(all) != 44 || all[0].Name != "packs/1" || all[0].Size != 7 {
		t.Errorf("it lists %v: %v", all, err)
	}
	for at, want := range map[int64]string{0: "cont", 4: "ent", 7: ""} {
		if got, err := store.Get(ctx, "packs/1", at, 4); err != nil || string(got) != want {
			t.Errorf("at %d it has %q: %v", at, got, err)
		}
	}
	model.Lose(s3model.Packs)
	if _, err := store.Get(ctx, "packs/1", 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a lost object gives %v", err)
	}
	if left := model.Objects(nil); len(left) != 1 || left[0].Size != 0 {
		t.Errorf("%v are left", left)
	}
}

func TestEachAnswerOfABucketHasItsKindAndAdvice(t *testing.T) {
	_, store := modelBucket(t)
	for _, c := range []struct {
		status       int
		code, advice string
		kind         errs.Kind
		denied       bool
	}{
		{429, "TooManyRequests", "busy", errs.Unavailable, false},
		{408, "", "busy", errs.Unavailable, false},
		{400, "RequestTimeout", "busy", errs.Unavailable, false},
		{503, "SlowDown", "busy", errs.Unavailable, false},
		{502, "", "reached", errs.Unavailable, false},
		{500, "InternalError", "server", errs.Unavailable, true},
		{403, "AccessDenied", "keys", errs.Refused, true},
		{403, "InvalidAccessKeyId", "access_key", errs.Refused, true},
		{403, "SignatureDoesNotMatch", "correct secret_key", errs.Refused, true},
		{400, "InvalidRegion", "region:", errs.Refused, true},
		{301, "PermanentRedirect", "endpoint", errs.Unavailable, false},
		{404, "NoSuchBucket", "create the bucket", errs.Refused, false},
		{403, "SecondLevelDomainForbidden", "addressing: virtual", errs.Refused, true},
		{403, "PathStyleDomainForbidden", "addressing: virtual", errs.Refused, true},
		{403, "QuotaExceeded", "quota", errs.Refused, true},
		{507, "XMinioStorageFull", "quota", errs.Unavailable, false},
		{400, "Unheard", "400 Unheard", errs.Refused, true},
		{403, "RequestTimeTooSkewed", "clock", errs.Refused, false},
		{403, "InvalidObjectState", "archived", errs.Refused, false},
	} {
		err := store.(*bucket).failed("read", minio.ErrorResponse{StatusCode: c.status, Code: c.code})
		if errs.KindOf(err) != c.kind || !strings.Contains(errs.NextOf(err), c.advice) || Denied(err) != c.denied {
			t.Errorf("%+v gives %v, of kind %v: %s", c, err, errs.KindOf(err), errs.NextOf(err))
		}
	}
}

func TestAFailedConnectionNamesTheServerAndTheProxyThatWereTried(t *testing.T) {
	_, store := modelBucket(t)
	b := store.(*bucket)
	b.proxy = func(*http.Request) (*url.URL, error) { return url.Parse("http://me:secret@proxy.example:3128") }
	next := errs.NextOf(b.failed("read", &url.Error{Op: "Get", URL: "https://backups.dualstack.example/db", Err: errors.New("no route")}))
	if !strings.Contains(next, "https://backups.dualstack.example") || !strings.Contains(next, "proxy.example:3128") || strings.Contains(next, "secret") {
		t.Errorf("it advises %q", next)
	}
}

func TestAnObjectIsBlamedOnlyWhileAnotherCanBeRead(t *testing.T) {
	model, store := modelBucket(t)
	ctx, probed := t.Context(), &Probed{ObjectStore: store, Probe: "probes/beta"}
	if err := store.Put(ctx, "packs/1", []byte("content")); err != nil {
		t.Fatal(err)
	}
	model.Fail(s3model.Denied().Reading(nil))
	if _, err := probed.Get(ctx, "packs/1", 0, 1); err == nil || errors.Is(err, ErrUnreadable) {
		t.Errorf("while all reads are denied: %v", err)
	}
	model.Heal()
	model.Fail(s3model.Denied().Reading(s3model.Packs))
	if _, err := probed.Get(ctx, "packs/1", 0, 1); !errors.Is(err, ErrUnreadable) {
		t.Errorf("while only this one is denied: %v", err)
	}
	if probed.Close(ctx); len(model.Objects(nil)) != 1 {
		t.Errorf("%v are left", model.Objects(nil))
	}
}

func TestAFileThatADirectoryDoesNotHandOutIsUnreadable(t *testing.T) {
	probed := &Probed{ObjectStore: ObjectDir{Top: t.TempDir()}, Probe: "probes/beta"}
	if err := os.Symlink("pack", filepath.Join(probed.String(), "pack")); err != nil { // even root cannot open it
		t.Fatal(err)
	}
	for name, want := range map[string]error{"pack": ErrUnreadable, "none": fs.ErrNotExist} {
		if _, err := probed.Get(t.Context(), name, 0, 1); !errors.Is(err, want) {
			t.Errorf("%s gives %v", name, err)
		}
	}
}

func TestABucketThatKeepsVersionsForEverIsKnown(t *testing.T) {
	model, store := modelBucket(t)
	if KeepsVersions(t.Context(), store) {
		t.Error("it keeps versions without versioning")
	}
	rule := func(status, prefix, action string) string {
		return "<Rule><Status>" + status + "</Status><Filter><Prefix>" + prefix + "</Prefix></Filter>" + action + "</Rule>"
	}
	const expires = "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
	for rules, want := range map[string]bool{
		"": true, rule("Enabled", "", ""): true, rule("Disabled", "", expires): true, rule("Enabled", "logs/", expires): true,
		rule("Enabled", "", expires): false, rule("Enabled", "drover/", expires): false,
	} {
		if model.SayVersioned(rules); KeepsVersions(t.Context(), store) != want {
			t.Errorf("with the rules %q the answer is not %t", rules, want)
		}
	}
}

package api

import (
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
)

// Offsite says where the hosts that store a workload's restore points copy them, and how often.
type Offsite struct {
	Target string         `json:"target"` // s3://BUCKET/PREFIX, or an absolute directory
	Every  time.Duration  `json:"every_ns"`
	Keep   retention.Rule `json:"keep,omitempty"` // which stay there besides the newest
}

// DefaultOffsite returns the settings that apply where only a target is named.
func DefaultOffsite() Offsite {
	return Offsite{Every: 5 * time.Minute, Keep: retention.Rule{{Count: 24, For: time.Hour}, {Count: 7, For: 24 * time.Hour}}}
}

// Check validates the settings.
func (o Offsite) Check() error {
	if o.Every < time.Second || o.Every > 7*24*time.Hour {
		return errs.New(errs.Invalid, "an off-site copy every %s makes no sense: it can be every 1s to 168h", o.Every)
	}
	if rule, err := retention.Parse(o.Keep.String()); err != nil || !slices.Equal(rule, o.Keep) {
		return errs.New(errs.Invalid, "%q does not say which points to keep off-site", o.Keep)
	}
	_, _, err := SplitTarget(o.Target)
	return err
}

// Same reports whether two settings are equal. Either may be nil.
func (o *Offsite) Same(p *Offsite) bool {
	if o == nil || p == nil {
		return o == p
	}
	return o.Target == p.Target && o.Every == p.Every && slices.Equal(o.Keep, p.Keep)
}

const maxTarget = 512 // bytes; S3 allows keys of 1,024

// SplitTarget returns the bucket and the prefix of an off-site target. For a directory, bucket is "" and prefix its
// path. An error never quotes a target that may hold a password.
func SplitTarget(target string) (bucket, prefix string, err error) {
	const next = "write s3://BUCKET/PREFIX, or an absolute directory on the hosts that store restore points"
	rest, isS3 := strings.CutPrefix(target, "s3://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	prefix = strings.TrimSuffix(prefix, "/")
	switch {
	case len(target) > maxTarget || !utf8.ValidString(target) || strings.ContainsFunc(target, unicode.IsControl):
		return "", "", errs.New(errs.Invalid, "the off-site target is longer than %d bytes, or is not plain text", maxTarget)
	case path.IsAbs(target) && path.Clean(target) != "/":
		return "", path.Clean(target), nil
	case strings.ContainsAny(target, "@?"):
		return "", "", errs.New(errs.Invalid, "an off-site target has no credentials or options, because every viewer can read it").
			WithNext("put them into the file that offsite_credentials names on each worker")
	case !isS3:
		return "", "", errs.New(errs.Invalid, "%q is no off-site target", target).WithNext(next)
	case len(bucket) < 3 || len(bucket) > 63 || strings.Trim(bucket, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "":
		return "", "", errs.New(errs.Invalid, "a bucket's name has 3 to 63 small letters, digits, dots and hyphens").
			WithNext("name only the bucket; its endpoint is in the file that offsite_credentials names on each worker")
	case prefix != "" && path.Clean("/"+prefix) != "/"+prefix:
		return "", "", errs.New(errs.Invalid, "the prefix %q has an empty part, . or ..", prefix).WithNext(next)
	}
	return bucket, prefix, nil
}

// OffsiteStatus is what a storing host knows of a workload's off-site copy.
type OffsiteStatus struct {
	Target string          `json:"target"`
	Newest time.Time       `json:"newest,omitzero"` // the instant of the newest point that this host can read there
	Epoch  migration.Epoch `json:"epoch,omitempty"` // of that point
	// NoRecoveryKey is true if no recovery key can decrypt the newest point, so that only the coordinators have its key.
	NoRecoveryKey bool   `json:"no_recovery_key,omitempty"`
	Sending       Copied `json:"sending,omitzero"`
	// Error is why the last copy or check has failed, and Next what to do about it.
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
	// Unchecked is true if a verification that a user requested has failed, and none has succeeded since.
	Unchecked bool `json:"unchecked,omitempty"`
	// Damage describes an off-site point that cannot be read or may not be restorable.
	Damage string `json:"damage,omitempty"`
	// KeepsVersions is true if the bucket keeps versions of deleted objects, and has no lifecycle rule that expires them.
	KeepsVersions bool `json:"keeps_versions,omitempty"`
}

// Copied says how many bytes of a point have been compared or copied.
type Copied struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
}

// OffsitePoint is a restore point at an off-site target. Dir identifies the point within the target. Its description is
// authenticated only when it is read with its key.
type OffsitePoint struct {
	Point
	Target  string              `json:"target"`
	Key     string              `json:"key"` // the ID of the key that encrypts the point
	Wrapped recoverykey.Wrapped `json:"wrapped,omitempty"`
}

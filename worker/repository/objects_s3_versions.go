package repository

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// KeepsVersions reports whether a store is known to keep deleted objects for ever: it is a bucket with versioning, and no
// rule expires the old versions. drover never deletes a version, since those protect against whoever has its keys.
func KeepsVersions(ctx context.Context, s ObjectStore) bool {
	b, isBucket := s.(*bucket)
	if !isBucket {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if versioning, err := b.client.GetBucketVersioning(ctx, b.name); err != nil || !versioning.Enabled() {
		return false
	}
	rules, err := b.client.GetBucketLifecycle(ctx, b.name)
	if err != nil {
		return minio.ToErrorResponse(err).Code == "NoSuchLifecycleConfiguration"
	}
	return !slices.ContainsFunc(rules.Rules, func(r lifecycle.Rule) bool {
		expires := r.NoncurrentVersionExpiration.NoncurrentDays > 0 || r.NoncurrentVersionExpiration.NewerNoncurrentVersions > 0
		prefix := r.Prefix + r.RuleFilter.Prefix + r.RuleFilter.And.Prefix // a rule has one of them
		return expires && r.Status == "Enabled" && strings.HasPrefix(b.prefix+"/", prefix)
	})
}

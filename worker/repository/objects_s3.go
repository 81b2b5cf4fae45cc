package repository

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"drover/internal/errs"
)

const (
	// A request gets answerWithin, and more for its size at leastRate bytes a second.
	answerWithin = time.Minute
	leastRate    = 16 << 10
	listWithin   = 10 * time.Minute
	tries        = 3 // of a request; after a longer outage the caller begins again
)

// bucket is a ObjectStore below a prefix of an S3 bucket.
type bucket struct {
	client       *minio.Client
	name, prefix string
	file         string // of the credentials
	proxy        func(*http.Request) (*url.URL, error)
	virtual      bool // requests name the bucket in their host name
}

// openBucket signs only with the keys in the credentials file. It connects to the endpoint there, through the proxy of the
// environment if there is one. For most of Amazon's endpoints the library takes the dual-stack name of the bucket's region.
func openBucket(name, prefix, file string) (ObjectStore, error) {
	a, err := readAccess(file, name)
	if err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(a.url.Scheme == "https")
	if err != nil {
		return nil, err
	}
	transport.IdleConnTimeout = 10 * time.Second
	if a.CAFile != "" {
		pem, err := os.ReadFile(a.CAFile)
		roots := x509.NewCertPool()
		if err != nil || !roots.AppendCertsFromPEM(pem) {
			return nil, errs.New(errs.Invalid, "ca_file %s in %s is no readable file of PEM certificates", a.CAFile, file)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	style := addressingStyles[a.Addressing]
	client, err := minio.New(a.url.Host, &minio.Options{
		Creds: credentials.NewStaticV4(a.AccessKey, a.SecretKey, ""), Secure: a.url.Scheme == "https",
		Region: a.Region, Transport: transport, MaxRetries: tries, BucketLookup: style,
	})
	if err != nil {
		return nil, errs.New(errs.Invalid, "the endpoint of bucket %s in %s: %w", name, file, err)
	}
	virtual := style == minio.BucketLookupDNS || style == minio.BucketLookupAuto && s3utils.IsVirtualHostSupported(*a.url, name)
	return &bucket{client, name, prefix, file, transport.Proxy, virtual}, nil
}

func (b *bucket) String() string { return "s3://" + path.Join(b.name, b.prefix) }

func timeFor(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, answerWithin+time.Duration(size/leastRate)*time.Second)
}

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	if err := checkName(name); err != nil {
		return err
	}
	ctx, cancel := timeFor(ctx, int64(len(data)))
	defer cancel()
	_, err := b.client.PutObject(ctx, b.name, path.Join(b.prefix, name), bytes.NewReader(data), int64(len(data)),
		minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true})
	return b.failed("write "+name+" to", err)
}

func (b *bucket) Get(ctx context.Context, name string, at, size int64) ([]byte, error) {
	if err := checkName(name); err != nil || size == 0 {
		return nil, err
	}
	ctx, cancel := timeFor(ctx, size)
	defer cancel()
	var o minio.GetObjectOptions
	if err := o.SetRange(at, at+size-1); err != nil {
		return nil, err
	}
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, path.Join(b.prefix, name), o)
	switch answer := minio.ToErrorResponse(err); {
	case answer.Code == minio.NoSuchKey:
		return nil, fmt.Errorf("%s in %s: %w", name, b, fs.ErrNotExist)
	case answer.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return nil, nil
	case err != nil:
		return nil, b.failed("read "+name+" from", err)
	}
	defer body.Close()
	if info.Size > size {
		return nil, errs.New(errs.Failed, "the server of %s ignores the range of a request", b)
	}
	if info.Size >= 0 {
		size = info.Size
	}
	data := make([]byte, size)
	_, err = io.ReadFull(body, data) // a connection that breaks must not look like a short object
	return data, b.failed("read "+name+" from", err)
}

func (b *bucket) List(ctx context.Context, dir string) (all []Object, err error) {
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	slash := func(dir string) string { return strings.TrimPrefix(dir+"/", "/") }
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: slash(path.Join(b.prefix, dir)), Recursive: true}) {
		if o.Err != nil {
			return nil, b.failed("list", o.Err)
		}
		archived := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
		all = append(all, Object{strings.TrimPrefix(o.Key, slash(b.prefix)), o.Size, o.LastModified, archived})
	}
	return all, b.failed("list", ctx.Err()) // the library ends a list quietly with its context
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	ctx, cancel := timeFor(ctx, 0)
	defer cancel()
	return b.failed("delete "+name+" from", b.client.RemoveObject(ctx, b.name, path.Join(b.prefix, name), minio.RemoveObjectOptions{}))
}

package objects

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/minio/minio-go/v7"

	"drover/internal/errs"
)

// These answers ask for the same request again, later. Providers send the codes with various statuses.
var (
	busyStatuses = []int{http.StatusRequestTimeout, http.StatusTooManyRequests, 499, http.StatusServiceUnavailable}
	busyCodes    = []string{
		"RequestTimeout", "RequestError", "IncompleteBody", "OperationAborted", "ConditionalRequestConflict", "SlowDown",
		"Throttling", "ThrottlingException", "KMS.ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
	}
)

// failed gives an error of the library its kind and the next step.
func (b *bucket) failed(what string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	as := func(kind errs.Kind) *errs.Error { return errs.New(kind, "%s %s: %w", what, b, err) }
	switch answer := minio.ToErrorResponse(err); {
	case answer.Code == minio.NoSuchBucket:
		return errs.New(errs.Refused, "%s has no bucket %s", b.client.EndpointURL(), b.name).WithNext("create the bucket")
	case answer.Code == "InvalidObjectState":
		return tagged{errs.New(errs.Refused, "%s %s: the bucket has archived it, so it must be restored there first", what, b).
			WithNext("restore the archived objects below %s, and take them out of the bucket's rules for archiving", b), ErrUnreadable}
	case answer.Code == "RequestTimeTooSkewed":
		return as(errs.Refused).WithNext("set the clock of the host that asks, or that of the bucket's server")
	case slices.Contains(busyStatuses, answer.StatusCode), slices.Contains(busyCodes, answer.Code):
		return as(errs.Unavailable).WithNext("the bucket is busy, or the link is slow; a later try goes on with what has arrived")
	case answer.StatusCode == http.StatusInternalServerError:
		return tagged{as(errs.Unavailable).WithNext("if that lasts, see the log of the server at %s", b.client.EndpointURL()), errDenied}
	case answer.StatusCode >= http.StatusBadRequest && answer.StatusCode < http.StatusInternalServerError:
		return tagged{as(errs.Refused).WithNext("check the keys and the region in %s, and the bucket's policy and locks", b.file), errDenied}
	}
	return as(errs.Unavailable).WithNext("see that %s can be reached", b.route(err))
}

// route names the server that a failed request was for, which at Amazon is not the endpoint, and the proxy if it had one.
func (b *bucket) route(failed error) string {
	to := b.client.EndpointURL()
	var request *url.Error
	if errors.As(failed, &request) {
		if asked, err := url.Parse(request.URL); err == nil && asked.Host != "" {
			to = &url.URL{Scheme: asked.Scheme, Host: asked.Host}
		}
	}
	if proxy, err := b.proxy(&http.Request{URL: to}); err == nil && proxy != nil {
		return to.String() + ", through the proxy " + proxy.Host + " of the worker's environment," // without its password
	}
	return to.String()
}

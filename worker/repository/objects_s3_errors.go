package repository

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
	because := func(kind errs.Kind, cause, next string) error {
		return errs.New(kind, "%s %s: %s: %w", what, b, cause, err).WithNext("%s", next)
	}
	if cause, next := b.whyUnreached(err); cause != "" {
		return because(errs.Unavailable, cause, next)
	}
	answer := minio.ToErrorResponse(err)
	switch cause, next := b.whyRefused(answer); {
	case answer.Code == minio.NoSuchBucket:
		return errs.New(errs.Refused, "%s has no bucket %s", b.client.EndpointURL(), b.name).
			WithNext("create the bucket; if it exists, correct the endpoint, or %s", b.otherStyle())
	case answer.Code == "InvalidObjectState":
		return tagged{errs.New(errs.Refused, "%s %s: the bucket has archived it, so it must be restored there first", what, b).
			WithNext("restore the archived objects below %s, and take them out of the bucket's rules for archiving", b), ErrUnreadable}
	case answer.Code == "RequestTimeTooSkewed":
		return because(errs.Refused, "the clocks differ", "set the clock of the host that asks, or that of the bucket's server")
	case slices.Contains(busyStatuses, answer.StatusCode), slices.Contains(busyCodes, answer.Code):
		return as(errs.Unavailable).WithNext("the bucket is busy, or the link is slow; a later try goes on with what has arrived")
	case cause != "" && answer.StatusCode/100 != 4: // it is about no single object, and may pass
		return because(errs.Unavailable, cause, next)
	case cause != "":
		return tagged{because(errs.Refused, cause, next), errDenied}
	case answer.StatusCode == http.StatusInternalServerError:
		return tagged{as(errs.Unavailable).WithNext("if that lasts, see the log of the server at %s", b.client.EndpointURL()), errDenied}
	case answer.StatusCode >= http.StatusBadRequest && answer.StatusCode < http.StatusInternalServerError:
		return tagged{as(errs.Refused).WithNext("look up the provider's answer %d %s; see the bucket's policy and locks, and %s", answer.StatusCode, answer.Code, b.file), errDenied}
	}
	return as(errs.Unavailable).WithNext("see that %s can be reached", b.route(err))
}

// route names the server that a failed request was for, which at Amazon is not the endpoint, and the proxy if it had one.
func (b *bucket) route(failed error) string {
	to := b.client.EndpointURL()
	if request, ok := errors.AsType[*url.Error](failed); ok {
		if asked, err := url.Parse(request.URL); err == nil && asked.Host != "" {
			to = &url.URL{Scheme: asked.Scheme, Host: asked.Host}
		}
	}
	if proxy, err := b.proxy(&http.Request{URL: to}); err == nil && proxy != nil {
		return to.String() + ", through the proxy " + proxy.Host + " of the worker's environment," // without its password
	}
	return to.String()
}

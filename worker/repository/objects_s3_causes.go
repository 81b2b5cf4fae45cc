package repository

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// whyRefused returns the cause of a server's refusal and the next step, or "" twice if the answer does not tell. Providers
// differ in their codes, so some are known by their messages.
func (b *bucket) whyRefused(answer minio.ErrorResponse) (cause, next string) {
	is := func(codes ...string) bool { return slices.Contains(codes, answer.Code) }
	says := func(words ...string) bool {
		text := strings.ToLower(answer.Code + " " + answer.Message)
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(text, w) })
	}
	redirects := is("PermanentRedirect", "TemporaryRedirect") || answer.StatusCode == http.StatusMovedPermanently
	switch {
	case is("InvalidAccessKeyId", "InvalidAccessKey", "ExpiredToken", "InvalidToken") || answer.StatusCode == http.StatusUnauthorized:
		return "the server does not accept the access key", "put a valid access_key and its secret_key into " + b.file
	case is("SignatureDoesNotMatch"):
		return "the signature is wrong", "correct secret_key in " + b.file + "; a proxy in front of the server must pass the Host header on unchanged"
	case is("SecondLevelDomainForbidden") || says("virtual host", "virtual-host", "virtualhost", "path style", "path-style", "pathstyle"):
		return "the server wants another addressing style", b.otherStyle()
	case is("InvalidRegion", "IllegalLocationConstraintException") || (redirects || is("AuthorizationHeaderMalformed")) && (answer.Region != "" || says("region")):
		return "the bucket is in another region", "set `region: " + cmp.Or(answer.Region, "ITS-REGION") + "` and that region's endpoint in " + b.file
	case redirects:
		return "the bucket is at another address", "correct the endpoint, or " + b.otherStyle()
	case answer.StatusCode == http.StatusInsufficientStorage || says("quota", "storagefull", "cap exceeded"):
		return "the bucket is full or over its quota", "raise its quota, or keep fewer points with --offsite-keep"
	case is("EntityTooLarge") || answer.StatusCode == http.StatusRequestEntityTooLarge:
		return "the server takes no object of that size", "let the server, and any proxy in front of it, take requests of 32 MiB"
	case says("http request to an https", "http request was sent to https"):
		return "the server wants TLS", "begin the endpoint in " + b.file + " with https://"
	case is("AccountProblem", "AllAccessDisabled", "UserSuspended", "NotSignedUp"):
		return "the provider has disabled the account or the bucket", "see the account at the provider"
	case is("AccessDenied"):
		return "the keys lack that right", "allow the keys in " + b.file + " to list, read, write and delete below " + b.String() + "; see the bucket's policy and locks"
	}
	return "", ""
}

// whyUnreached is whyRefused for a request that has got no answer.
func (b *bucket) whyUnreached(err error) (cause, next string) {
	var (
		name       x509.HostnameError
		invalid    x509.CertificateInvalidError
		unverified *tls.CertificateVerificationError
		lookup     *net.DNSError
	)
	ownName := b.name + "." + b.client.EndpointURL().Hostname()
	switch {
	case errors.As(err, &name) && name.Host == ownName, errors.As(err, &lookup) && lookup.IsNotFound && lookup.Name == ownName:
		return "the server has no host name for the bucket", "set `addressing: path` in " + b.file
	case errors.As(err, &name):
		return "the server's TLS certificate is for another name", "use a name that it has as the endpoint in " + b.file
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "the server's TLS certificate is not valid at this time", "renew it, or set the clock of the host that asks"
	case errors.As(err, &unverified):
		return "the server's TLS certificate is not trusted", "name the certificate of its authority as ca_file in " + b.file
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the server does not speak TLS", "correct the endpoint's port in " + b.file + ", or begin it with http://"
	}
	return "", ""
}

// otherStyle advises the addressing style that is not in use.
func (b *bucket) otherStyle() string {
	if b.virtual {
		return "set `addressing: path` in " + b.file
	}
	return "set `addressing: virtual` in " + b.file
}

package controller

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"slices"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/kapi"
)

// Name is that of the Service, the Secret, the Lease and the webhook's configuration.
const Name = "drover-kube"

// The webhook's certificates sign themselves, and the API server trusts all that the Secret has. A new one is added when a
// third of the last one's life is left, and is served only when a sixth is. So every instance and API server knows it by then.

// pair is a certificate and its key, in PEM.
type pair struct{ Certificate, Key []byte }

func (p pair) parse() (*tls.Certificate, error) {
	c, err := tls.X509KeyPair(p.Certificate, p.Key)
	return &c, err
}

func (p pair) lasts(until time.Time) bool {
	c, err := p.parse()
	return err == nil && c.Leaf.NotAfter.After(until)
}

func newPair(host string, now time.Time, life time.Duration) (pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return pair{}, err
	}
	self := &x509.Certificate{DNSNames: []string{host}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(life)}
	self.Subject.CommonName = Name
	der, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	if err != nil {
		return pair{}, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	return pair{pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})}, err
}

// renewed returns the pairs that are to be trusted now, the oldest first, and the one to serve.
func renewed(all []pair, host string, now time.Time, life time.Duration) (trusted []pair, served pair, err error) {
	trusted = slices.DeleteFunc(slices.Clone(all), func(p pair) bool { return !p.lasts(now) })
	if len(trusted) == 0 || !trusted[len(trusted)-1].lasts(now.Add(life/3)) {
		next, err := newPair(host, now, life)
		if err != nil {
			return nil, pair{}, err
		}
		trusted = append(trusted, next)
	}
	return trusted, trusted[slices.IndexFunc(trusted, func(p pair) bool { return p.lasts(now.Add(life / 6)) })], nil
}

// certificate returns the one to serve, once the Secret has it and the API server trusts it.
func (c *Controller) certificate(ctx context.Context) (*tls.Certificate, error) {
	const key = "certificates"
	path := kapi.In(c.Namespace, "secrets", Name)
	secret, err := kapi.Get[core.Secret](ctx, c.Kube, path)
	if err != nil {
		return nil, err
	}
	var all []pair
	_ = json.Unmarshal(secret.Data[key], &all) // at first it has none
	all, served, err := renewed(all, Name+"."+c.Namespace+".svc", time.Now(), c.CertificateLife)
	if err != nil {
		return nil, err
	}
	if text, _ := json.Marshal(all); !bytes.Equal(text, secret.Data[key]) { // bytes cannot fail
		patch := kapi.Object{"metadata": kapi.Object{"resourceVersion": secret.ResourceVersion}, "data": kapi.Object{key: text}}
		if err := c.Kube.Patch(ctx, path, patch); err != nil {
			return nil, err
		}
	}
	var bundle []byte
	for _, p := range all {
		bundle = append(bundle, p.Certificate...)
	}
	if err := c.trust(ctx, bundle); err != nil {
		return nil, err
	}
	return served.parse()
}

// trust gives the API server the certificates by which it knows the webhook.
func (c *Controller) trust(ctx context.Context, bundle []byte) error {
	const path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/" + Name
	has, err := kapi.Get[struct {
		Webhooks []struct {
			Name         string
			ClientConfig struct{ CABundle []byte }
		}
	}](ctx, c.Kube, path)
	if err != nil {
		return err
	}
	var changes []kapi.Object
	for _, w := range has.Webhooks {
		if !bytes.Equal(w.ClientConfig.CABundle, bundle) {
			changes = append(changes, kapi.Object{"name": w.Name, "clientConfig": kapi.Object{"caBundle": bundle}})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return c.Kube.Patch(ctx, path, kapi.Object{"webhooks": changes})
}

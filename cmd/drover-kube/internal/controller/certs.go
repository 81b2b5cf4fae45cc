package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"
)

// This file makes and renews the certificates of a webhook. Start with renewedCerts.
//
// They sign themselves, and the API server trusts all that are valid. A new one is added when a third of the last one's life
// is left, and is served only when a sixth is. So every instance and every API server knows it by then.

// certPair is a certificate and its key, in PEM.
type certPair struct{ Certificate, Key []byte }

// Parse returns the pair as a TLS server's certificate.
func (p certPair) Parse() (*tls.Certificate, error) {
	c, err := tls.X509KeyPair(p.Certificate, p.Key)
	return &c, err
}

func (p certPair) lasts(until time.Time) bool {
	c, err := p.Parse()
	return err == nil && c.Leaf.NotAfter.After(until)
}

func newPair(host string, now time.Time, life time.Duration) (certPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return certPair{}, err
	}
	self := &x509.Certificate{DNSNames: []string{host}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(life)}
	self.Subject.CommonName = host
	der, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	if err != nil {
		return certPair{}, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	return certPair{pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})}, err
}

// renewedCerts returns the pairs that are to be trusted now, the oldest first, and the one to serve.
func renewedCerts(all []certPair, host string, now time.Time, life time.Duration) (trusted []certPair, served certPair, err error) {
	trusted = slices.DeleteFunc(slices.Clone(all), func(p certPair) bool { return !p.lasts(now) })
	if len(trusted) == 0 || !trusted[len(trusted)-1].lasts(now.Add(life/3)) {
		next, err := newPair(host, now, life)
		if err != nil {
			return nil, certPair{}, err
		}
		trusted = append(trusted, next)
	}
	return trusted, trusted[slices.IndexFunc(trusted, func(p certPair) bool { return p.lasts(now.Add(life / 6)) })], nil
}

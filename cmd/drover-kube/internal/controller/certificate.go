package controller

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"time"

	core "k8s.io/api/core/v1"
)

// name is the name of the controller's Service, Secret, Lease and webhook configuration.
const name = "drover-kube"

// certificate returns the webhook's TLS certificate, once the Secret has it and the API server trusts it.
func (c *Controller) certificate(ctx context.Context) (*tls.Certificate, error) {
	const key = "certificates"
	path := InNamespace(c.Namespace, "secrets", name)
	secret, err := GetObject[core.Secret](ctx, c.Kube, path)
	if err != nil {
		return nil, err
	}
	var all []certPair
	_ = json.Unmarshal(secret.Data[key], &all) // at first it has none
	all, served, err := renewedCerts(all, name+"."+c.Namespace+".svc", time.Now(), c.CertificateLife)
	if err != nil {
		return nil, err
	}
	if text, _ := json.Marshal(all); !bytes.Equal(text, secret.Data[key]) { // bytes cannot fail
		patch := Object{"metadata": Object{"resourceVersion": secret.ResourceVersion}, "data": Object{key: text}}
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
	return served.Parse()
}

// trust gives the API server the certificates by which it knows the webhook.
func (c *Controller) trust(ctx context.Context, bundle []byte) error {
	const path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/" + name
	has, err := GetObject[struct {
		Webhooks []struct {
			Name         string
			ClientConfig struct{ CABundle []byte }
		}
	}](ctx, c.Kube, path)
	if err != nil {
		return err
	}
	var changes []Object
	for _, w := range has.Webhooks {
		if !bytes.Equal(w.ClientConfig.CABundle, bundle) {
			changes = append(changes, Object{"name": w.Name, "clientConfig": Object{"caBundle": bundle}})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return c.Kube.Patch(ctx, path, Object{"webhooks": changes})
}

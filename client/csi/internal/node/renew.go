package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const maxFormerKeys = 100

var errNoRenewal = errors.New("the Secret has a key of another name, root, rights or cluster now. " +
	"The pod keeps the earlier key; restart it to use the new one")

// renew switches a running mount to the key that one of its volumes now has. Other volumes share the mount, so the new
// key must work and give the same access.
func (p *pool) renew(ctx context.Context, m mounts.Mount, key secret.Key) error {
	present, err := m.Key()
	if err != nil || present == key {
		return err
	}
	spec, err := m.Spec()
	if err != nil {
		return err
	}
	try := func(key secret.Key) (secret.Root, error) { return secret.Secret{Key: key, Meta: spec.Meta}.Try(ctx) }
	// Several Secrets may have held the old key, and one may not be updated yet. Don't go back to a former key while
	// the present one works.
	if slices.Contains(spec.FormerKeys, volume.Hash(string(key))) {
		if _, err := try(present); err == nil {
			return nil
		}
	}
	root, err := try(key)
	if err != nil {
		return fmt.Errorf("the pod keeps its earlier key, since the new one fails: %w", err)
	}
	if root != spec.Root || !key.Renews(present) {
		return errNoRenewal
	}
	return p.replaceKey(m, present, key)
}

func (p *pool) replaceKey(m mounts.Mount, old, key secret.Key) error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	// Do nothing if a call for another volume has already replaced the key.
	if present, err := m.Key(); err != nil || present != old {
		return err
	}
	spec, err := m.Spec()
	if err != nil {
		return err
	}
	spec.FormerKeys = append(spec.FormerKeys, volume.Hash(string(old)))
	spec.FormerKeys = spec.FormerKeys[max(0, len(spec.FormerKeys)-maxFormerKeys):]
	if err := m.SetSpec(spec); err != nil {
		return err
	}
	slog.Info("renewing the key", "mount", m.ID())
	return m.SetKey(key)
}

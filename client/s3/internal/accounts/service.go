package accounts

import (
	"cmp"
	"os"

	"github.com/versity/versitygw/auth"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// service looks up accounts for versitygw. The embedded IAMServiceSingle refuses the calls of the admin API, which the
// gateway does not offer.
type service struct {
	auth.IAMServiceSingle
	cache files.Cache[Account]
}

// NewService returns an account service that stats the account's file at each lookup, so that changes apply at once.
func NewService() auth.IAMService { return &service{cache: files.Cache[Account]{Limit: 4 << 20}} }

func (s *service) find(name string) (Account, error) {
	if CheckName(name) != nil {
		return Account{}, unix.ENOENT
	}
	info, err := os.Lstat(dir + "/" + name)
	if err != nil {
		return Account{}, err
	}
	account, current := s.cache.Get(name, files.VersionOf(info))
	if !current {
		if account, err = read(name); err == nil {
			s.cache.Put(name, files.VersionOf(info), account, int(info.Size()))
		}
	}
	return account, err
}

func (s *service) GetUserAccount(name string) (auth.Account, error) {
	account, err := s.find(name)
	if files.IsMissing(err) {
		return auth.Account{}, auth.ErrNoSuchUser
	} else if err != nil {
		return auth.Account{}, err
	}
	owner, role := cmp.Or(account.Owner, &Owner{os.Geteuid(), os.Getegid()}), auth.RoleUserPlus
	if account.Admin {
		role = auth.RoleAdmin
	}
	return auth.Account{Access: account.Name, Secret: account.Secret, Role: role, UserID: owner.UID, GroupID: owner.GID}, nil
}

func (s *service) ResolveAccounts(names []string) (missing []string, err error) {
	for _, name := range names {
		if _, err := s.find(name); files.IsMissing(err) {
			missing = append(missing, name)
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

package shoal;

import java.io.IOException;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.GroupPrincipal;
import java.nio.file.attribute.PosixFileAttributeView;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.UserPrincipal;
import java.util.Set;

/** Reads and changes the attributes of a file. Those of a link can't be changed. */
final class FileChanges implements PosixFileAttributeView {
    private final Client client;
    private final String path;
    private final boolean follow;

    FileChanges(Client client, String path, boolean follow) {
        this.client = client;
        this.path = path;
        this.follow = follow;
    }

    @Override
    public String name() {
        return "posix";
    }

    @Override
    public Attributes readAttributes() throws IOException {
        return client.attributes(path, follow);
    }

    private void refuseLink() throws IOException {
        if (!follow && client.attributes(path, false).isSymbolicLink()) {
            throw new ShoalException(path, null, "the attributes of a symbolic link can't be changed", Errors.ELOOP);
        }
    }

    /** Ignores `created`: the creation time can't be changed, as on other Linux file systems. */
    @Override
    public void setTimes(FileTime modified, FileTime accessed, FileTime created) throws IOException {
        refuseLink();
        if (modified != null || accessed != null) {
            client.setTimes(path, accessed, modified);
        }
    }

    void chmod(int mode) throws IOException {
        refuseLink();
        client.chmod(path, mode & 07777);
    }

    void chown(int uid, int gid) throws IOException {
        refuseLink();
        client.chown(path, uid, gid);
    }

    @Override
    public void setPermissions(Set<PosixFilePermission> permissions) throws IOException {
        chmod(Attributes.mode(permissions));
    }

    @Override
    public UserPrincipal getOwner() throws IOException {
        return readAttributes().owner();
    }

    /** A principal that comes from another file system provider is looked up by its name. */
    @Override
    public void setOwner(UserPrincipal owner) throws IOException {
        chown(owner instanceof Users.User ours ? ours.id() : Users.userId(owner.getName()), -1);
    }

    @Override
    public void setGroup(GroupPrincipal group) throws IOException {
        chown(-1, group instanceof Users.Group ours ? ours.id() : Users.groupId(group.getName()));
    }
}

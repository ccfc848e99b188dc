package shoal;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.attribute.UserDefinedFileAttributeView;
import java.util.List;

/** A view of a file's "user." extended attributes. The names in this view omit that prefix. */
final class UserAttributes implements UserDefinedFileAttributeView {
    private static final String PREFIX = "user.";

    private final Client client;
    private final String path;
    private final boolean follow;

    UserAttributes(Client client, String path, boolean follow) {
        this.client = client;
        this.path = path;
        this.follow = follow;
    }

    /** Returns the path. Throws if it is a symbolic link that is not to be followed: links have no user attributes. */
    private String path() throws IOException {
        if (!follow && client.attributes(path, false).isSymbolicLink()) {
            throw new ShoalException(path, null, "a symbolic link has no such attributes", Errors.ELOOP);
        }
        return path;
    }

    @Override
    public String name() {
        return "user";
    }

    @Override
    public List<String> list() throws IOException {
        return client.listXattrs(path()).stream().filter(name -> name.startsWith(PREFIX))
                .map(name -> name.substring(PREFIX.length())).toList();
    }

    byte[] get(String name) throws IOException {
        return client.getXattr(path(), PREFIX + name);
    }

    void set(String name, byte[] value) throws IOException {
        client.setXattr(path(), PREFIX + name, value, false, false);
    }

    @Override
    public int size(String name) throws IOException {
        return get(name).length;
    }

    @Override
    public int read(String name, ByteBuffer into) throws IOException {
        byte[] value = get(name);
        if (value.length > into.remaining()) {
            throw new IOException("the buffer is too small: the attribute has " + value.length + " bytes");
        }
        into.put(value);
        return value.length;
    }

    @Override
    public int write(String name, ByteBuffer from) throws IOException {
        byte[] value = new byte[from.remaining()];
        from.get(value);
        set(name, value);
        return value.length;
    }

    @Override
    public void delete(String name) throws IOException {
        client.removeXattr(path(), PREFIX + name);
    }
}

package shoal.hadoop;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.XAttrSetFlag;
import org.apache.hadoop.fs.permission.AclEntry;
import org.apache.hadoop.fs.permission.AclStatus;
import org.apache.hadoop.fs.permission.FsAction;

/** {@link ShoalFileSystem} for programs that use Hadoop's FileContext, such as Spark's streaming checkpoints. */
public class ShoalFs extends DelegateToFileSystem {
    private final ShoalFileSystem fs;

    /** Hadoop looks for a constructor with these arguments. */
    public ShoalFs(URI uri, Configuration conf) throws IOException, URISyntaxException {
        this(uri, conf, new ShoalFileSystem());
    }

    private ShoalFs(URI uri, Configuration conf, ShoalFileSystem fs) throws IOException, URISyntaxException {
        super(uri, fs, conf, "shoal", false);
        this.fs = fs;
    }

    @Override
    public int getUriDefaultPort() {
        return -1;
    }

    /** Renames atomically, even when `overwrite` replaces an existing file. */
    @Override
    public void renameInternal(Path source, Path target, boolean overwrite) throws IOException {
        fs.rename(source, target, overwrite ? Options.Rename.OVERWRITE : Options.Rename.NONE);
    }

    @Override
    public RemoteIterator<FileStatus> listStatusIterator(Path path) throws IOException {
        return fs.listStatusIterator(path);
    }

    @Override
    public Path createSnapshot(Path path, String snapshot) throws IOException {
        return fs.createSnapshot(path, snapshot);
    }

    @Override
    public void renameSnapshot(Path path, String from, String to) throws IOException {
        fs.renameSnapshot(path, from, to);
    }

    @Override
    public void deleteSnapshot(Path path, String snapshot) throws IOException {
        fs.deleteSnapshot(path, snapshot);
    }

    @Override
    public void access(Path path, FsAction mode) throws IOException {
        fs.access(path, mode);
    }

    @Override
    public void setXAttr(Path path, String name, byte[] value, EnumSet<XAttrSetFlag> flags) throws IOException {
        fs.setXAttr(path, name, value, flags);
    }

    @Override
    public byte[] getXAttr(Path path, String name) throws IOException {
        return fs.getXAttr(path, name);
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path) throws IOException {
        return fs.getXAttrs(path);
    }

    @Override
    public Map<String, byte[]> getXAttrs(Path path, List<String> names) throws IOException {
        return fs.getXAttrs(path, names);
    }

    @Override
    public List<String> listXAttrs(Path path) throws IOException {
        return fs.listXAttrs(path);
    }

    @Override
    public void removeXAttr(Path path, String name) throws IOException {
        fs.removeXAttr(path, name);
    }

    @Override
    public void modifyAclEntries(Path path, List<AclEntry> entries) throws IOException {
        fs.modifyAclEntries(path, entries);
    }

    @Override
    public void removeAclEntries(Path path, List<AclEntry> entries) throws IOException {
        fs.removeAclEntries(path, entries);
    }

    @Override
    public void removeDefaultAcl(Path path) throws IOException {
        fs.removeDefaultAcl(path);
    }

    @Override
    public void removeAcl(Path path) throws IOException {
        fs.removeAcl(path);
    }

    @Override
    public void setAcl(Path path, List<AclEntry> entries) throws IOException {
        fs.setAcl(path, entries);
    }

    @Override
    public AclStatus getAclStatus(Path path) throws IOException {
        return fs.getAclStatus(path);
    }
}

// Serves Iceberg's own REST catalog on loopback, and keeps its tables in SQLite: CatalogServer PORT DIRECTORY

import java.net.InetSocketAddress;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.CatalogUtil;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;

public class CatalogServer {
    public static void main(String[] arguments) throws Exception {
        var hadoop = new Configuration();
        // The default leaves a file with a checksum beside each of its own.
        hadoop.set("fs.file.impl", "org.apache.hadoop.fs.RawLocalFileSystem");
        var properties = Map.of(
            "type", "jdbc",
            "uri", "jdbc:sqlite:" + arguments[1] + "/catalog.db",
            "clients", "1",
            "jdbc.strict-mode", "true",
            "jdbc.schema-version", "V1",
            "warehouse", "file://" + arguments[1]);
        var routes = new ServletContextHandler();
        routes.addServlet(new RESTCatalogServlet(new RESTCatalogAdapter(CatalogUtil.buildIcebergCatalog("lake", properties, hadoop))), "/*");
        var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])));
        server.setHandler(routes);
        server.start();
    }
}

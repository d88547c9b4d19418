//! An HTTPS server on loopback that plays a coordinator or another service.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum_server::tls_rustls::RustlsConfig;
use rustls::pki_types::PrivateKeyDer;

/// One self-signed identity for any number of servers. Clients may use it too, as the servers ask for none.
pub struct MockTls {
    pub certificate: PathBuf,
    pub key: PathBuf,
    config: RustlsConfig,
    _directory: tempfile::TempDir,
}

impl Default for MockTls {
    fn default() -> Self {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = (directory.path().join("tls.pem"), directory.path().join("tls.key"));
        fs::write(&certificate, identity.cert.pem()).unwrap();
        fs::write(&key, identity.signing_key.serialize_pem()).unwrap();
        #[cfg(unix)]
        fs::set_permissions(&key, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        let secret = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
        let tls = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], secret)
            .unwrap();
        Self { certificate, key, config: RustlsConfig::from_config(Arc::new(tls)), _directory: directory }
    }
}

impl MockTls {
    /// Serves the routes until the runtime ends, and returns their URL.
    pub fn serve(&self, routes: Router) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let server = axum_server::from_tcp_rustls(listener, self.config.clone()).unwrap();
        tokio::spawn(server.serve(routes.into_make_service()));
        url
    }

    /// As [`Self::serve`], for a server that completes each handshake and answers no request. One that is silent sooner
    /// is left at the client's deadline for connecting.
    pub fn serve_silently(&self) -> String {
        self.serve(Router::new().fallback(std::future::pending::<()>))
    }
}

# Adapts the program `reads` to the names of release 0.9.0, for compare.sh.
s/api::runtime::/api::seam::/
s/model::\(account\|engine\|social\)::/model::/g
s/Bootstrap/Found/g
s/space: None/room: None/
s/space: Arc::new(.*/room: Arc::new(|| true),/
/oidc: None/d
/on_bad_blob:/d
/\.\.Publish::default()/d
s/model::registration::Register::new(/(|name, password_hash, token| model::user::Register { name, password_hash, token })(/

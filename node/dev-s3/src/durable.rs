//! Wraps s3s-fs. Each method calls s3s-fs and adds what it lacks, above all durability.
//!
//! | s3s-fs 0.17 | this file |
//! |---|---|
//! | never syncs | syncs object, sidecars and directories before responding |
//! | keeps the sidecars of deleted objects | removes them with the object |
//! | fails when an upload is completed twice; keeps the parts after a failure | returns the same response; removes the parts |
//! | responds to the completion of an upload only after copying all of it | meanwhile sends whitespace to keep the connection alive, like AWS |
//! | creates the bucket at a put; accepts parts for an aborted upload | rejects both |
//! | lists no unfinished uploads | lists them |
//! | fails if a suffix is longer than the object; no 304; no `Accept-Ranges` | behaves like S3 |
//! | reads 4 KiB at a time | reads 256 KiB at a time |
//!
//! Other S3 operations, such as copying parts and deleting buckets, return 501.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use s3s::dto::*;
use s3s::{S3, S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use s3s_fs::FileSystem;
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::sync::OnceCell;
use tokio_util::io::ReaderStream;
use tokio_util::task::TaskTracker;

use crate::clean::{remove, remove_upload};
use crate::disk::Disk;
use crate::object_paths::{ObjectPaths, upload_info};
use crate::unfinished::list_uploads;

/// How many completed uploads are remembered, for clients that repeat the completion.
const COMPLETIONS_MAX: usize = 1024;
const READ_BYTES: usize = 256 << 10;

/// The store. Clones share it.
#[derive(Clone)]
pub(crate) struct DurableStore {
    files: Arc<FileSystem>,
    root: Arc<Path>,
    disk: Arc<dyn Disk>,
    completions: Arc<CompletedUploads>,
    /// Work that continues after its client has disconnected.
    pub(crate) tasks: TaskTracker,
}

type ResponseResult<T> = S3Result<S3Response<T>>;

impl DurableStore {
    /// `root` must exist and be canonical.
    pub(crate) fn new(root: &Path, disk: Arc<dyn Disk>) -> Result<Self, s3s_fs::Error> {
        Ok(Self {
            files: Arc::new(FileSystem::new(root)?),
            root: root.into(),
            disk,
            completions: Arc::default(),
            tasks: TaskTracker::new(),
        })
    }

    /// Returns the paths of an object. The bucket must exist.
    async fn paths(&self, bucket: &str, key: &str) -> S3Result<ObjectPaths> {
        let paths = ObjectPaths::of(&self.root, bucket, key)?;
        match is_dir(&paths.bucket).await? {
            true => Ok(paths),
            false => Err(s3_error!(NoSuchBucket)),
        }
    }

    /// Returns the paths and size of an existing object.
    async fn object(&self, bucket: &str, key: &str) -> S3Result<(ObjectPaths, u64)> {
        let paths = self.paths(bucket, key).await?;
        match tokio::fs::metadata(&paths.object).await {
            Ok(metadata) if metadata.is_file() => Ok((paths, metadata.len())),
            // This key is only a directory for other keys, or one of its parts is an object.
            Ok(_) => Err(s3_error!(NoSuchKey)),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Err(s3_error!(NoSuchKey))
            }
            Err(error) => Err(S3Error::internal_error(error)),
        }
    }

    async fn sync(&self, paths: Vec<PathBuf>) -> S3Result<()> {
        let disk = self.disk.clone();
        self.block(move || paths.iter().try_for_each(|path| disk.sync(path)))
            .await
    }

    /// Runs blocking work. It continues even if its client disconnects.
    async fn block(&self, work: impl FnOnce() -> io::Result<()> + Send + 'static) -> S3Result<()> {
        let done = self
            .tasks
            .spawn_blocking(work)
            .await
            .map_err(S3Error::internal_error)?;
        done.map_err(|error| {
            tracing::error!(%error, "S3 server disk error");
            S3Error::internal_error(error)
        })
    }

    /// Removes an object with its sidecars and syncs the directories.
    async fn forget(&self, paths: ObjectPaths) -> S3Result<()> {
        let disk = self.disk.clone();
        self.block(move || {
            remove(&paths.object)?;
            paths.sidecars.iter().try_for_each(|path| remove(path))?;
            let existing = paths
                .directories()
                .filter(|directory| directory.try_exists().unwrap_or(true));
            existing
                .into_iter()
                .try_for_each(|directory| disk.sync(&directory))
        })
        .await
    }

    async fn upload_must_exist(&self, upload: &str) -> S3Result<()> {
        let is_id = upload.len() == 36
            && upload
                .bytes()
                .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        if !is_id || !exists(&upload_info(&self.root, upload)).await? {
            return Err(s3_error!(NoSuchUpload));
        }
        Ok(())
    }

    /// Joins the parts of an upload into one object. It removes the parts in any case.
    async fn complete(
        &self,
        req: S3Request<CompleteMultipartUploadInput>,
        paths: ObjectPaths,
    ) -> S3Result<CompletedUpload> {
        let upload = req.input.upload_id.clone();
        let done = async {
            let mut output = self.files.complete_multipart_upload(req).await?.output;
            if let Some(future) = output.future.take() {
                output = future.await?;
            }
            self.sync(paths.to_sync()).await?;
            Ok(CompletedUpload {
                e_tag: output.e_tag,
            })
        }
        .await;
        let root = self.root.clone();
        let cleaned = self.block(move || remove_upload(&root, &upload)).await;
        // The object is complete and synced. Parts that could not be removed go at the next start.
        if let (Ok(_), Err(error)) = (&done, cleaned) {
            tracing::warn!(%error, "could not remove the parts of a completed upload");
        }
        done
    }
}

/// What is remembered of a completed upload.
#[derive(Clone)]
struct CompletedUpload {
    e_tag: Option<ETag>,
}

/// The responses by upload, with the newest last.
#[derive(Default)]
struct CompletedUploads(Mutex<VecDeque<(String, Arc<OnceCell<CompletedUpload>>)>>);

impl CompletedUploads {
    /// Returns the cell of an upload, and whether it existed before.
    fn cell(&self, upload: &str) -> (Arc<OnceCell<CompletedUpload>>, bool) {
        let mut cells = self.0.lock();
        if let Some((_, cell)) = cells.iter().find(|(known, _)| known == upload) {
            return (cell.clone(), true);
        }
        let cell = Arc::new(OnceCell::new());
        cells.push_back((upload.into(), cell.clone()));
        if cells.len() > COMPLETIONS_MAX {
            cells.pop_front();
        }
        (cell, false)
    }
}

#[async_trait::async_trait]
impl S3 for DurableStore {
    async fn create_bucket(
        &self,
        req: S3Request<CreateBucketInput>,
    ) -> ResponseResult<CreateBucketOutput> {
        let done = self.files.create_bucket(req).await?;
        self.sync(vec![self.root.to_path_buf()]).await?;
        Ok(done)
    }

    async fn head_bucket(
        &self,
        req: S3Request<HeadBucketInput>,
    ) -> ResponseResult<HeadBucketOutput> {
        self.files.head_bucket(req).await
    }

    async fn list_buckets(
        &self,
        req: S3Request<ListBucketsInput>,
    ) -> ResponseResult<ListBucketsOutput> {
        self.files.list_buckets(req).await
    }

    async fn get_bucket_location(
        &self,
        req: S3Request<GetBucketLocationInput>,
    ) -> ResponseResult<GetBucketLocationOutput> {
        self.files.get_bucket_location(req).await
    }

    async fn list_objects(
        &self,
        req: S3Request<ListObjectsInput>,
    ) -> ResponseResult<ListObjectsOutput> {
        self.files.list_objects(req).await
    }

    async fn list_objects_v2(
        &self,
        req: S3Request<ListObjectsV2Input>,
    ) -> ResponseResult<ListObjectsV2Output> {
        self.files.list_objects_v2(req).await
    }

    async fn put_object(&self, req: S3Request<PutObjectInput>) -> ResponseResult<PutObjectOutput> {
        let paths = self.paths(&req.input.bucket, &req.input.key).await?;
        let done = self.files.put_object(req).await?;
        self.sync(paths.to_sync()).await?;
        Ok(done)
    }

    async fn copy_object(
        &self,
        req: S3Request<CopyObjectInput>,
    ) -> ResponseResult<CopyObjectOutput> {
        let CopySource::Bucket { bucket, key, .. } = &req.input.copy_source else {
            return Err(s3_error!(NotImplemented));
        };
        self.object(bucket, key).await?;
        let paths = self.paths(&req.input.bucket, &req.input.key).await?;
        let done = self.files.copy_object(req).await?;
        self.sync(paths.to_sync()).await?;
        Ok(done)
    }

    async fn head_object(
        &self,
        req: S3Request<HeadObjectInput>,
    ) -> ResponseResult<HeadObjectOutput> {
        self.object(&req.input.bucket, &req.input.key).await?;
        let mut found = self.files.head_object(req).await?;
        found.output.accept_ranges = Some("bytes".into());
        Ok(found)
    }

    async fn get_object(
        &self,
        mut req: S3Request<GetObjectInput>,
    ) -> ResponseResult<GetObjectOutput> {
        let (paths, bytes) = self.object(&req.input.bucket, &req.input.key).await?;
        if let Some(Range::Suffix { length }) = req.input.range
            && length >= bytes
            && bytes > 0
        {
            req.input.range = Some(Range::Int {
                first: 0,
                last: None,
            });
        }
        let part = match &req.input.range {
            Some(range) => range.check(bytes)?,
            None => 0..bytes,
        };
        if req.input.range.is_some() && part.is_empty() {
            return Err(s3_error!(InvalidRange));
        }
        let unless = req.input.if_none_match.take();
        let mut found = self.files.get_object(req).await?;
        let is_known = match (&unless, &found.output.e_tag) {
            (Some(ETagCondition::Any), _) => true,
            (Some(ETagCondition::ETag(known)), Some(e_tag)) => known.weak_cmp(e_tag),
            _ => false,
        };
        if is_known {
            return Err(s3_error!(NotModified));
        }
        let mut file = tokio::fs::File::open(&paths.object)
            .await
            .map_err(|error| s3_error!(error, NoSuchKey))?;
        file.seek(io::SeekFrom::Start(part.start))
            .await
            .map_err(S3Error::internal_error)?;
        let body = ReaderStream::with_capacity(file.take(part.end - part.start), READ_BYTES);
        found.output.body = Some(StreamingBlob::wrap(body));
        found.output.accept_ranges = Some("bytes".into());
        Ok(found)
    }

    async fn delete_object(
        &self,
        req: S3Request<DeleteObjectInput>,
    ) -> ResponseResult<DeleteObjectOutput> {
        match self.object(&req.input.bucket, &req.input.key).await {
            Ok((paths, _)) => self.forget(paths).await?,
            Err(error) if *error.code() == S3ErrorCode::NoSuchKey => {}
            Err(error) => return Err(error),
        }
        Ok(S3Response::new(DeleteObjectOutput::default()))
    }

    async fn delete_objects(
        &self,
        req: S3Request<DeleteObjectsInput>,
    ) -> ResponseResult<DeleteObjectsOutput> {
        if !is_dir(&self.root.join(&req.input.bucket)).await? {
            return Err(s3_error!(NoSuchBucket));
        }
        let mut deleted = Vec::new();
        let mut errors = Vec::new();
        for object in req.input.delete.objects {
            let done = match self.object(&req.input.bucket, &object.key).await {
                Ok((paths, _)) => self.forget(paths).await,
                Err(error) if *error.code() == S3ErrorCode::NoSuchKey => Ok(()),
                Err(error) => Err(error),
            };
            let key = Some(object.key);
            match done {
                Ok(()) => deleted.push(DeletedObject {
                    key,
                    ..Default::default()
                }),
                Err(error) => errors.push(Error {
                    key,
                    code: Some(error.code().as_str().into()),
                    // Clients expect a message.
                    message: Some(error.message().unwrap_or(error.code().as_str()).into()),
                    ..Default::default()
                }),
            }
        }
        let output = DeleteObjectsOutput {
            deleted: Some(deleted),
            errors: Some(errors),
            ..Default::default()
        };
        Ok(S3Response::new(output))
    }

    async fn create_multipart_upload(
        &self,
        req: S3Request<CreateMultipartUploadInput>,
    ) -> ResponseResult<CreateMultipartUploadOutput> {
        self.paths(&req.input.bucket, &req.input.key).await?;
        self.files.create_multipart_upload(req).await
    }

    async fn upload_part(
        &self,
        req: S3Request<UploadPartInput>,
    ) -> ResponseResult<UploadPartOutput> {
        let upload = req.input.upload_id.clone();
        let number = req.input.part_number;
        self.upload_must_exist(&upload).await?;
        if number < 1 {
            return Err(s3_error!(InvalidArgument, "part numbers start at 1"));
        }
        let done = self.files.upload_part(req).await?;
        // The upload may have been aborted meanwhile.
        if let Err(error) = self.upload_must_exist(&upload).await {
            let root = self.root.clone();
            self.block(move || remove_upload(&root, &upload)).await?;
            return Err(error);
        }
        Ok(done)
    }

    async fn list_multipart_uploads(
        &self,
        req: S3Request<ListMultipartUploadsInput>,
    ) -> ResponseResult<ListMultipartUploadsOutput> {
        if !is_dir(&self.root.join(&req.input.bucket)).await? {
            return Err(s3_error!(NoSuchBucket));
        }
        let root = self.root.clone();
        let listing = self
            .tasks
            .spawn_blocking(move || list_uploads(&root, req.input));
        let listed = listing.await.map_err(S3Error::internal_error)?;
        Ok(S3Response::new(listed.map_err(S3Error::internal_error)?))
    }

    async fn list_parts(&self, req: S3Request<ListPartsInput>) -> ResponseResult<ListPartsOutput> {
        self.upload_must_exist(&req.input.upload_id).await?;
        self.files.list_parts(req).await
    }

    async fn complete_multipart_upload(
        &self,
        req: S3Request<CompleteMultipartUploadInput>,
    ) -> ResponseResult<CompleteMultipartUploadOutput> {
        let bucket = req.input.bucket.clone();
        let key = req.input.key.clone();
        let paths = self.paths(&bucket, &key).await?;
        let (cell, is_known) = self.completions.cell(&req.input.upload_id);
        if !is_known {
            self.upload_must_exist(&req.input.upload_id).await?;
        }
        let store = self.clone();
        // Runs in a separate task, so that a disconnected client does not leave half an object.
        let task = self.tasks.spawn(async move {
            let done = cell.get_or_try_init(|| store.complete(req, paths)).await;
            done.cloned()
        });
        let response = async move {
            let done = task.await.map_err(S3Error::internal_error)??;
            Ok(CompleteMultipartUploadOutput {
                bucket: Some(bucket),
                key: Some(key),
                e_tag: done.e_tag,
                ..Default::default()
            })
        };
        Ok(S3Response::new(CompleteMultipartUploadOutput {
            future: Some(Box::pin(response)),
            ..Default::default()
        }))
    }

    async fn abort_multipart_upload(
        &self,
        req: S3Request<AbortMultipartUploadInput>,
    ) -> ResponseResult<AbortMultipartUploadOutput> {
        let upload = req.input.upload_id.clone();
        self.upload_must_exist(&upload).await?;
        let root = self.root.clone();
        self.block(move || {
            // The upload's main file is removed first. So a part that arrives late finds no upload.
            remove(&upload_info(&root, &upload))?;
            remove_upload(&root, &upload)
        })
        .await?;
        Ok(S3Response::new(AbortMultipartUploadOutput::default()))
    }
}

async fn exists(path: &Path) -> S3Result<bool> {
    tokio::fs::try_exists(path)
        .await
        .map_err(S3Error::internal_error)
}

async fn is_dir(path: &Path) -> S3Result<bool> {
    match tokio::fs::metadata(path).await {
        Ok(metadata) => Ok(metadata.is_dir()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(S3Error::internal_error(error)),
    }
}

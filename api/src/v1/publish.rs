//! `POST /v1/videos`: publishes the file in a form, or a resumable upload.
use std::collections::BTreeMap;

use api_common::http::address::ConnectionInfo;
use api_common::http::body::content_type;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::part::PartHead;
use api_common::options::BODY_BYTES_MAX;
use axum::extract::{Request, State};
use bytes::Bytes;
use model::engine::command::Reply;
use model::privacy::Sharing;
use model::privacy::visibility::Labels;
use model::video::details::{Changes, Permissions};
use model::video::import::Source;
use model::video::media::Trim;
use model::video::remix::NewRemix;
use raft::interface::Written;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::video::dates::{self, Dates};
use crate::service::video::form::UploadForm;
use crate::service::video::{publish, publish_resumable};
use crate::v1::call::{V1Call, created, not_utf8};
use crate::v1::scalar::{choose, milliseconds, parse_id, parse_optional};
use crate::v1::video::Video;
use crate::v1::{V1, remix};

/// A video to publish. The fields may be in any order, but `import_key` and `created_at` should precede `file`.
#[derive(ToSchema)]
#[expect(
    dead_code,
    reason = "only describes the form, which is parsed as a stream"
)]
struct NewVideo {
    /// MP4, MOV or WebM, of at most the site's `max_upload_bytes` and `max_duration_ms`. With the feature `conversion`,
    /// also MTS, AVI, 3GP, GIF and ProRes.
    #[schema(format = Binary)]
    file: String,
    /// One line.
    #[schema(min_length = 1, max_length = 100)]
    title: String,
    /// May have line breaks, hashtags and mentions.
    #[schema(nullable = false, max_length = 2200)]
    description: Option<String>,
    /// The spoken language, as a BCP 47 tag such as `en` or `zh-Hant`.
    #[schema(nullable = false)]
    language: Option<String>,
    /// Whether the site may make captions by speech recognition. Default: `true`.
    #[schema(nullable = false)]
    automatic_captions: Option<bool>,
    /// Default: your `default_audience`.
    #[schema(nullable = false, pattern = "^({Audience})$")]
    audience: Option<String>,
    #[schema(nullable = false)]
    comments_enabled: Option<bool>,
    /// Whether viewers get a `download_url`. Default: `false`. `true` requires the feature `downloads`.
    #[schema(nullable = false)]
    downloads_enabled: Option<bool>,
    /// Whether other users may make remixes of it. Default: `false`. `true` requires the feature `remixes`.
    #[schema(nullable = false)]
    remixes_enabled: Option<bool>,
    #[schema(nullable = false)]
    sensitive: Option<bool>,
    /// A file whose metadata declares it AI-generated gets this label regardless.
    #[schema(nullable = false)]
    ai_generated: Option<bool>,
    /// Only frames that begin at or after this time are published. Requires the feature `conversion`.
    #[schema(nullable = false)]
    trim_start_ms: Option<u64>,
    /// Only frames that begin before this time are published. It counts from the start of the file.
    #[schema(nullable = false)]
    trim_end_ms: Option<u64>,
    /// Marks the video as an import, which notifies nobody. If you have a video with this key, that one is returned
    /// unchanged.
    #[schema(nullable = false, max_length = 200)]
    import_key: Option<String>,
    /// The original date of an import, in RFC 3339: from 1974 until now. Requires `import_key`.
    #[schema(nullable = false)]
    created_at: Option<String>,
    /// A future time in RFC 3339. The video is private until then, and then gets its `audience`.
    #[schema(nullable = false)]
    publish_at: Option<String>,
    /// The id of a video that the site combines with the file, which has only your own part. That *source* must be ready
    /// and public, and have `remixes_enabled` unless it is yours. Requires the feature `remixes`.
    #[schema(nullable = false)]
    remix_of: Option<String>,
    /// Required with `remix_of`.
    #[schema(nullable = false, pattern = "^({RemixKind})$")]
    remix_kind: Option<String>,
    /// Where the source begins; in a sound or a duet, together with `trim_start_ms` of the file. Default: 0.
    #[schema(nullable = false)]
    remix_start_ms: Option<u64>,
    /// Where the source of a stitch ends: at most, and by default, 5,000 ms after `remix_start_ms`.
    #[schema(nullable = false)]
    remix_end_ms: Option<u64>,
    /// The volume of your part of a remix. Default: 100. With 0, its sound is never published.
    #[schema(nullable = false, maximum = 100)]
    own_volume: Option<u64>,
    /// The volume of the source. Default: 100.
    #[schema(nullable = false, maximum = 100)]
    source_volume: Option<u64>,
}

/// Like [`NewVideo`], for a resumable upload.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UploadedVideo {
    upload_id: String,
    title: String,
    description: Option<String>,
    language: Option<String>,
    automatic_captions: Option<bool>,
    audience: Option<String>,
    comments_enabled: Option<bool>,
    downloads_enabled: Option<bool>,
    sensitive: Option<bool>,
    ai_generated: Option<bool>,
    trim_start_ms: Option<u64>,
    trim_end_ms: Option<u64>,
    import_key: Option<String>,
    created_at: Option<String>,
    publish_at: Option<String>,
    remixes_enabled: Option<bool>,
    remix_of: Option<String>,
    remix_kind: Option<String>,
    remix_start_ms: Option<u64>,
    remix_end_ms: Option<u64>,
    own_volume: Option<u64>,
    source_volume: Option<u64>,
}

struct Form {
    call: Call,
    texts: BTreeMap<String, Bytes>,
}

impl Form {
    fn text(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let text = self.texts.get(name).map(|bytes| str::from_utf8(bytes));
        text.transpose().map_err(|_| not_utf8(name))
    }

    fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        let text = self.text(name)?.map(str::to_ascii_lowercase);
        let choices = [("true", true), ("false", false)];
        text.map(|it| choose(name, &it, choices)).transpose()
    }
}

impl UploadForm for Form {
    const FILE: &'static str = "file";
    const TEXTS: &'static [&'static str] = &["title"];
    const OPTIONAL: &'static [&'static str] = &[
        "description",
        "language",
        "automatic_captions",
        "audience",
        "comments_enabled",
        "downloads_enabled",
        "sensitive",
        "ai_generated",
        "trim_start_ms",
        "trim_end_ms",
        "import_key",
        "created_at",
        "publish_at",
        "remixes_enabled",
        "remix_of",
        "remix_kind",
        "remix_start_ms",
        "remix_end_ms",
        "own_volume",
        "source_volume",
    ];
    const ALTERNATIVE: &'static str = ", or upload_id and title as application/json";
    const CAN_CONSENT: bool = true;

    fn call(&self) -> &Call {
        &self.call
    }

    fn add(&mut self, head: PartHead, value: Bytes) {
        let value = head.encoding.decode(value);
        // The Kotlin client of openapi-generator 7.26 also sends the optional fields that are not set.
        let is_unset = matches!(&value[..], b"" | b"null");
        if !(is_unset && Self::OPTIONAL.contains(&head.name.as_str())) {
            self.texts.insert(head.name, value);
        }
    }

    fn title(&self) -> Result<&str, ApiError> {
        self.text("title")?
            .ok_or_else(|| ApiError::missing("title"))
    }

    fn trim(&self) -> Result<Trim, ApiError> {
        let time = |name| {
            self.text(name)?
                .map(|it| milliseconds(name, it))
                .transpose()
        };
        let start_ms = time("trim_start_ms")?.unwrap_or(0);
        let end_ms = time("trim_end_ms")?;
        match end_ms.is_some_and(|it| it <= start_ms) {
            true => Err(ApiError::invalid(
                Code::NumberInvalid,
                "trim_end_ms",
                "trim_end_ms must be greater than trim_start_ms",
            )),
            false => Ok(Trim { start_ms, end_ms }),
        }
    }

    fn remix(&self) -> Result<Option<NewRemix>, ApiError> {
        remix::parse(|name| self.text(name))
    }

    fn dates(&self) -> Result<Dates, ApiError> {
        let time = |name| {
            self.text(name)?
                .map(|it| dates::parse(name, it))
                .transpose()
        };
        let key = self.text("import_key")?;
        let created = time("created_at")?;
        if key.is_none() && created.is_some() {
            let message = "created_at is only for imports: also send import_key";
            return Err(ApiError::invalid(
                Code::ParameterMissing,
                "created_at",
                message,
            ));
        }
        let import = key.map(str::to_owned).map(|key| Source { key, created });
        let publish_at = time("publish_at")?;
        Ok(Dates { import, publish_at })
    }

    fn details(&self) -> Result<Changes, ApiError> {
        Ok(Changes {
            description: self.text("description")?.map(str::to_owned),
            language: self.text("language")?.map(str::to_owned),
            is_opted_out: self.flag("automatic_captions")?.map(|is_on| !is_on),
            // The default is left out, so that it needs no feature level.
            permissions: Permissions {
                allows_downloads: self.flag("downloads_enabled")?.filter(|is_on| *is_on),
                allows_remixes: self.flag("remixes_enabled")?.filter(|is_on| *is_on),
            },
        })
    }

    fn choices(&self) -> Result<(Sharing, Labels), ApiError> {
        let sharing = Sharing {
            audience: parse_optional("audience", self.text("audience")?)?,
            comments_off: self.flag("comments_enabled")?.map(|is_on| !is_on),
            link: 0,
        };
        let labels = Labels {
            is_sensitive: self.flag("sensitive")? == Some(true),
            is_ai_generated: self.flag("ai_generated")? == Some(true),
        };
        Ok((sharing, labels))
    }
}

/// Upload and publish a video
///
/// Up to three subtitle tracks in the file become captions. If the response has the `status` `needs_consent`, the
/// video is not published until the uploader agrees.
///
/// The file can instead be sent to `/v1/uploads` with a tus 1.0 client. The body
/// is then `application/json`, with `upload_id` (the last segment of the upload's URL) in place of `file`. A repeat
/// returns the same video.
#[utoipa::path(
    post, path = "/v1/videos", tag = "videos",
    request_body(content = NewVideo, content_type = "multipart/form-data"),
    responses((status = 201, description = "The new video", body = Video))
)]
pub(super) async fn upload_video(State(api): State<V1>, request: Request) -> HandlerResult {
    let form = |head: &_| {
        let call = Call::of_head(&api.app, head)?;
        if call.credential.is_missing() {
            return Err(Code::TokenMissing.into());
        }
        let texts = BTreeMap::new();
        Ok(Form { call, texts })
    };
    let (form, caller, written) = if content_type(request.headers()).starts_with("application/json")
    {
        publish_upload(&api, request).await?
    } else {
        publish(&api.app, request, form).await?
    };
    let Reply::Published { video, .. } = written.reply else {
        return Err(form.call.unexpected(&written.reply));
    };
    let (_, requested) = form.choices()?;
    let video = Video::written(&form.call, caller, &written, video).await?;
    Ok(created(&video.with_label_reason(requested)))
}

async fn publish_upload(api: &V1, request: Request) -> Result<(Form, Caller, Written), ApiError> {
    let connection = request.extensions().get::<ConnectionInfo>().cloned();
    let call = V1Call::receive(api, request, BODY_BYTES_MAX).await?;
    let video: UploadedVideo = call.json()?;
    let id = parse_id("upload_id", &video.upload_id)?;
    let flag = |value: Option<bool>| value.map(|it| it.to_string());
    let number = |value: Option<u64>| value.map(|it| it.to_string());
    let texts = [
        ("title", Some(video.title)),
        ("description", video.description),
        ("language", video.language),
        ("automatic_captions", flag(video.automatic_captions)),
        ("audience", video.audience),
        ("import_key", video.import_key),
        ("created_at", video.created_at),
        ("publish_at", video.publish_at),
        ("comments_enabled", flag(video.comments_enabled)),
        ("downloads_enabled", flag(video.downloads_enabled)),
        ("sensitive", flag(video.sensitive)),
        ("ai_generated", flag(video.ai_generated)),
        ("trim_start_ms", number(video.trim_start_ms)),
        ("trim_end_ms", number(video.trim_end_ms)),
        ("remixes_enabled", flag(video.remixes_enabled)),
        ("remix_of", video.remix_of),
        ("remix_kind", video.remix_kind),
        ("remix_start_ms", number(video.remix_start_ms)),
        ("remix_end_ms", number(video.remix_end_ms)),
        ("own_volume", number(video.own_volume)),
        ("source_volume", number(video.source_volume)),
    ];
    let texts = texts
        .into_iter()
        .filter_map(|(name, text)| Some((name.to_owned(), text?.into())));
    let mut call = call.shared;
    let texts = texts.collect();
    // The upload's id identifies a retry, and uploads have their own concurrency limit.
    call.idempotency_key = None;
    call.release_slot();
    publish_resumable(Form { call, texts }, id, connection.as_ref()).await
}
